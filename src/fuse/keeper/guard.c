/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/keeper/lifeline.h"
#include "fuse/mountpoint.h"
#include "host/degraded.h"
#include "host/mount_calls.h"

struct guard {
    pid_t shell;
    int pipe; /* the write end */
    struct lifeline lifeline;
};

/* ---- The abort file ---- */

/* A container rarely has fusectl mounted, but root can make an instance that is mounted nowhere. */
int guard_open_fusectl(void)
{
    int root = -1, context = sys_fsopen("fusectl", FSOPEN_CLOEXEC);
    if (context >= 0 && sys_fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0)
        root = sys_fsmount(context, FSMOUNT_CLOEXEC, 0);
    if (context >= 0)
        close(context);
    return root >= 0 ? root : open("/sys/fs/fuse/connections", O_PATH | O_DIRECTORY | O_CLOEXEC);
}

/* The descriptor stays bound to this connection, though its number may be reused. */
static int open_abort_file(const char *mountpoint)
{
    char path[32];
    const dev_t device = mountpoint_device(mountpoint);
    if (!device)
        return -ENOENT;
    int root = guard_open_fusectl();
    if (root < 0)
        return -errno;
    const unsigned number = major(device) << 20 | minor(device); /* the kernel's own dev_t */
    snprintf(path, sizeof(path), "%u/abort", number);
    int fd = openat(root, path, O_WRONLY | O_CLOEXEC);
    int status = fd < 0 ? -errno : fd;
    close(root);
    return status;
}

/* ---- The shell ---- */

int guard_spawn_shell(pid_t *shell, char *const argv[], int output, const char *dir)
{
    char *environment[] = {NULL};
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[0], STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    if (dir)
        posix_spawn_file_actions_addchdir_np(&actions, dir);
    int error = posix_spawn(shell, "/bin/sh", &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[0]);
    if (error)
        close(ends[1]);
    return error ? -error : ends[1];
}

static int start_shell(struct guard *g, const char *mountpoint)
{
    /* It survives the signals that a terminal or a service manager sends to the whole group. */
    char name[] = "fuse-guard", option[] = "-c", script[] = "trap '' HUP INT TERM; read _; echo 1";
    int abort_file = open_abort_file(mountpoint);
    if (abort_file < 0)
        return abort_file;
    g->pipe =
        guard_spawn_shell(&g->shell, (char *[]){name, option, script, NULL}, abort_file, NULL);
    close(abort_file);
    return g->pipe < 0 ? g->pipe : 0;
}

static void await_shell(struct guard *g)
{
    while (waitpid(g->shell, NULL, 0) < 0 && errno == EINTR)
        continue;
}

/* ---- The whole ---- */

static void end(struct guard *g, bool aborts)
{
    if (!g)
        return;
    if (!aborts)
        kill(g->shell, SIGKILL); /* it runs no further, so it does not see the pipe close */
    lifeline_release(&g->lifeline);
    await_shell(g);
    memory_free(g);
}

void guard_stop(struct guard *g)
{
    end(g, false);
}

void guard_abort(struct guard *g)
{
    end(g, true);
}

struct guard *guard_start(const char *mountpoint)
{
    struct guard *g = memory_zalloc(sizeof(*g));
    g->pipe = -1;
    int status = start_shell(g, mountpoint);
    if (status == 0)
        status = lifeline_hold(&g->lifeline, "guard", g->pipe);
    int shared_end = g->pipe;
    if (status < 0 && g->shell) { /* before the pipe closes, which would abort the connection */
        kill(g->shell, SIGKILL);
        await_shell(g);
    }
    if (status < 0) {
        memory_free(g);
        g = NULL;
        degraded_set(
            FEATURE_CONNECTION_GUARD,
            "cannot start it for %s: %s. If this daemon is killed, programs "
            "that use the mount may hang until `umount -f`. Check that /bin/sh exists, mount "
            "fusectl on /sys/fs/fuse/connections and restart",
            mountpoint, strerror(-status));
    } else {
        degraded_clear(FEATURE_CONNECTION_GUARD);
    }
    if (shared_end >= 0)
        close(shared_end);
    return g;
}
