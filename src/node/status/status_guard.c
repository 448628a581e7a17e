/* SPDX-License-Identifier: MIT */
#include "node/status/status_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include "daemon/health_conditions.h"
#include "fuse/keeper/guard.h"

enum { LOCK_POLLS = 300, POLL_US = 10 * 1000 };

/* Goes on without the lock at last: any user who can read the directory could hold it. */
static int lock_directory(const char *data_dir)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/.raft", data_dir);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    for (int i = 0; i < LOCK_POLLS && flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK; i++)
        usleep(POLL_US);
    return fd;
}

int status_guard_start(struct status_guard *g, const char *data_dir, const char *node_name)
{
    /*
     * It survives the signals that a terminal or a service manager sends to the whole group. It
     * writes through /proc so as to create no file: the directory may be in the middle of rm -r.
     */
    char name[] = "status-guard", option[] = "-c";
    char script[] = "trap '' HUP INT TERM; read _; true 3<.raft/metrics >/proc/self/fd/3; "
                    "printf 'id: %s\\nleader: -\\nquorum: no 0/0\\n"
                    "health: the daemon has exited: start it again\\n"
                    "health_condition: %s\\n' \"$0\" \"$1\" 3<.status >/proc/self/fd/3";
    char *condition = (char *)health_name(HEALTH_DAEMON_EXITED);
    char *argv[] = {name, option, script, (char *)node_name, condition, nullptr};
    int lock = lock_directory(data_dir);
    if (lock < 0)
        return lock;
    g->pipe = guard_spawn_shell(&g->shell, argv, lock, data_dir);
    if (g->pipe < 0)
        g->shell = 0;
    close(lock);
    return g->pipe < 0 ? g->pipe : 0;
}

void status_guard_stop(struct status_guard *g)
{
    if (!g->shell)
        return;
    kill(g->shell, SIGKILL);
    while (waitpid(g->shell, NULL, 0) < 0 && errno == EINTR)
        continue;
    close(g->pipe);
    g->shell = 0;
}
