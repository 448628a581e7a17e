/* SPDX-License-Identifier: MIT */
#include "node/status/status_guard.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "disk/file.h"
#include "fuse/guard.h"

int status_guard_start(struct status_guard *g, const char *data_dir, const char *node_name)
{
    /*
     * It survives the signals that a terminal or a service manager sends to the whole group. It
     * writes through /proc so as to create no file: the directory may be in the middle of rm -r.
     */
    char name[] = "status-guard", option[] = "-c";
    char script[] = "trap '' HUP INT TERM; read _; true 3<.raft/metrics >/proc/self/fd/3; "
                    "printf 'id: %s\\nleader: -\\nquorum: no 0/0\\n"
                    "health: the daemon has exited: start it again\\n' \"$0\" "
                    "3<.status >/proc/self/fd/3";
    char *argv[] = {name, option, script, (char *)node_name, NULL};
    char path[PATH_MAX];
    file_join(data_dir, ".raft", path);
    int lock = file_lock_dir(path);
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
