/* SPDX-License-Identifier: MIT */
#include "ctl/streams.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/stretch.h"
#include "ctl/ctl.h"

enum { STALL_MS = 1000 };

struct stream {
    int fd;
    int error; /* of the last write that failed, or 0 */
    bool may_use_terminal;
};

static struct stream output = {.fd = STDOUT_FILENO}, errors = {.fd = STDERR_FILENO};
static int limit_fd = -1;

/* False with errno. Any other failure of the descriptor is left to write(2). */
static bool await_reader(const struct stream *stream)
{
    struct pollfd fds[] = {{.fd = stream->fd, .events = POLLOUT},
                           {.fd = limit_fd, .events = POLLIN}};
    if (stream->error != ETIMEDOUT &&
        (poll(fds, 2, -1) < 0 || poll(fds, 1, (int)stretched(STALL_MS)) != 0))
        return true;
    errno = ETIMEDOUT;
    return false;
}

static bool switch_to_terminal(struct stream *stream)
{
    int fd = stream->may_use_terminal ? open("/dev/tty", O_WRONLY | O_NOCTTY | O_CLOEXEC) : -1;
    if (fd >= 0)
        *stream = (struct stream){.fd = fd};
    return fd >= 0;
}

static ssize_t write_stream(void *cookie, const char *data, size_t bytes)
{
    struct stream *stream = cookie;
    size_t done = 0;
    while (done < bytes) {
        size_t piece = bytes - done;
        if (limit_fd >= 0 && piece > PIPE_BUF)
            piece = PIPE_BUF; /* what a writable pipe takes without blocking */
        ssize_t written =
            limit_fd < 0 || await_reader(stream) ? write(stream->fd, data + done, piece) : -1;
        if (written >= 0) {
            done += (size_t)written;
            continue;
        }
        stream->error = errno;
        if (!switch_to_terminal(stream))
            break;
    }
    return (ssize_t)done;
}

static FILE *open_stream(struct stream *stream, int buffering)
{
    FILE *file = fopencookie(stream, "w", (cookie_io_functions_t){.write = write_stream});
    if (!file)
        _exit(ctl_fail(CTL_FAILED, "%s", strerror(errno)));
    setvbuf(file, NULL, buffering, BUFSIZ);
    return file;
}

void streams_open(void)
{
    /* With O_PATH, reads and writes still fail with EBADF. /dev/stdout must not become writable. */
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 &&
            open(fd == STDIN_FILENO ? "/dev/null" : "/", O_PATH | O_CLOEXEC) < 0)
            break;
    stdout = open_stream(&output, isatty(STDOUT_FILENO) ? _IOLBF : _IOFBF);
    stderr = open_stream(&errors, _IONBF);
}

int streams_finish(int status)
{
    fflush(stdout);
    if (!output.error)
        return status;
    ctl_fail(CTL_FAILED, "standard output: %s",
             output.error == ETIMEDOUT ? "its reader has stalled" : strerror(output.error));
    return status == CTL_DONE ? CTL_FAILED : status;
}

void streams_survive_failure(void)
{
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
}

void streams_limit_waiting(int fd)
{
    limit_fd = fd;
}

bool streams_reach_user(const char *line)
{
    size_t bytes = strlen(line);
    errors.may_use_terminal = true;
    if ((size_t)write_stream(&errors, line, bytes) < bytes)
        return false;
    return await_reader(&errors) || switch_to_terminal(&errors);
}
