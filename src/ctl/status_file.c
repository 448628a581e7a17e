/* SPDX-License-Identifier: MIT */
#include "ctl/status_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "access/fd_wait.h"
#include "base/text.h"

/* A running -nomount node rewrites the file every 15 seconds. */
enum { SILENT_S = 60, POLL_MS = 100 };

/* This needs permission to open DIR/lock. Other users rely on the status file's text and age. */
static bool is_unlocked(const struct ctl *ctl)
{
    int fd = ctl_open(ctl, "lock", O_RDONLY);
    bool unlocked = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) == 0;
    if (fd >= 0)
        close(fd);
    return unlocked;
}

bool status_file_has_condition(const struct facts *facts, const char *names, const char *old_text)
{
    const char *name = facts_get(facts, "health_condition");
    return *name ? text_is_listed(name, names, " ")
                 : strncmp(facts_get(facts, "health"), old_text, strlen(old_text)) == 0;
}

/* As node/status/status_guard.h leaves it, which empties it first. */
static bool is_void(const struct facts *facts)
{
    return facts->count == 0 ||
           status_file_has_condition(facts, "daemon_exited", "the daemon has exited");
}

static bool is_old(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && time(NULL) > st.st_mtime + SILENT_S;
}

static int has_exited(const struct ctl *ctl)
{
    return ctl_fail(CTL_NO_MOUNT, "the daemon of %s has exited: start it again", ctl->mount);
}

static bool open_and_read(struct status_file *f)
{
    if (f->is_open)
        close(f->fd);
    f->fd = ctl_open(f->ctl, ".status", O_RDONLY);
    f->is_open = f->fd >= 0;
    return f->is_open && facts_read(f->fd, &f->facts);
}

/* A mount's descriptor is stale once another daemon has taken that mount over. */
static bool read_facts(struct status_file *f)
{
    if (!f->is_open || f->ctl->is_data_dir)
        return open_and_read(f);
    return facts_read(f->fd, &f->facts) || (errno == ESTALE && open_and_read(f));
}

int status_file_read(const struct ctl *ctl, struct status_file *f)
{
    f->ctl = ctl;
    const bool was_read = read_facts(f);
    if (!was_read && errno == ENOENT && ctl->is_data_dir)
        return has_exited(ctl);
    if (!was_read)
        return ctl_fail(CTL_FAILED, "%s/.status: %s", ctl->mount, strerror(errno));
    if (!ctl->is_data_dir)
        return CTL_DONE;
    if (is_void(&f->facts) || is_unlocked(ctl))
        return has_exited(ctl);
    if (is_old(f->fd))
        return ctl_fail(CTL_NO_MOUNT, "the daemon of %s has exited, or its disk is stalled",
                        ctl->mount);
    return CTL_DONE;
}

static bool is_outdated(const struct status_file *f)
{
    struct stat st;
    return fstat(f->fd, &st) < 0 || st.st_nlink == 0 || is_old(f->fd) || is_unlocked(f->ctl);
}

void status_file_await(const struct status_file *f, int at_most_ms)
{
    if (!f->ctl->is_data_dir) {
        fd_wait(&(struct pollfd){.fd = f->fd, .events = POLLPRI}, 1, at_most_ms);
        return;
    }
    for (int64_t waited_ms = 0; (at_most_ms < 0 || waited_ms < at_most_ms) && !is_outdated(f);
         waited_ms += POLL_MS)
        poll(NULL, 0, POLL_MS);
}

int status_file_load(const struct ctl *ctl, const char *name, struct facts *facts)
{
    int fd = ctl_open(ctl, name, O_RDONLY);
    int error = fd >= 0 && facts_read(fd, facts) ? 0 : errno;
    if (fd >= 0)
        close(fd);
    return error;
}

const struct facts *status_file_of_client(const struct ctl *ctl)
{
    static struct facts facts;
    return status_file_load(ctl, ".status", &facts) == 0 && facts_is_client(&facts) ? &facts : NULL;
}

int status_file_explain_outage(const struct ctl *ctl)
{
    const struct facts *client = status_file_of_client(ctl);
    const char *health = client ? facts_get(client, "health") : "ok";
    if (strcmp(health, "ok") == 0)
        return CTL_NO_QUORUM;
    bool read_only =
        status_file_has_condition(client, "displaced credential_changed", "read-only:");
    return ctl_fail(read_only ? CTL_FAILED : CTL_NO_QUORUM, "this client's health: %s", health);
}
