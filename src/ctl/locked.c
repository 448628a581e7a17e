/* SPDX-License-Identifier: MIT */
/*
 * locked.c - a command that runs while it has a lock.
 *
 * The command takes this process's place, and the locked descriptor with it: its exit status, its
 * signals and the end of the lock are what they are without this tool.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/ctl.h"

enum { CANNOT_RUN = 126, NO_SUCH_COMMAND = 127 }; /* as shells say it */

/* A name beneath the mount or, with a leading slash, a path. */
static void path_of(const struct ctl *ctl, const char *file, char out[2 * CTL_PATH_BYTES])
{
    bool absolute = file[0] == '/';
    snprintf(out, 2 * CTL_PATH_BYTES, "%s%s%s", absolute ? "" : ctl->mount, absolute ? "" : "/",
             file);
}

/* Asked before the file is made: by its directory. */
static bool is_in_mount(const struct ctl *ctl, const char *path)
{
    struct stat parent, mount;
    char dir[2 * CTL_PATH_BYTES];
    snprintf(dir, sizeof(dir), "%.*s", (int)(strrchr(path, '/') - path) + 1, path);
    return stat(dir, &parent) == 0 && stat(ctl->mount, &mount) == 0 &&
           parent.st_dev == mount.st_dev;
}

static int wait_for_lock(int fd, const char *path)
{
    if (flock(fd, LOCK_EX | LOCK_NB) == 0)
        return 0;
    ctl_progress("waiting for the lock %s …", path);
    int status = flock(fd, LOCK_EX);
    ctl_progress("%s", "");
    return status;
}

int ctl_lock(const struct ctl *ctl)
{
    char path[2 * CTL_PATH_BYTES];
    char **command = ctl->args + 1;
    if (*command && strcmp(*command, "--") == 0)
        command++;
    if (!*command)
        return ctl_fail(CTL_USAGE, "missing command: raftfsctl lock FILE -- COMMAND");
    path_of(ctl, ctl->args[0], path);
    if (!is_in_mount(ctl, path))
        return ctl_fail(CTL_FAILED, "%s: there is no such directory in the raftfs at %s", path,
                        ctl->mount);
    int fd = open(path, O_RDONLY | O_CREAT, 0666); /* the command inherits it */
    if (fd < 0)
        return ctl_fail(CTL_FAILED, "%s: %s", path, strerror(errno));
    if (wait_for_lock(fd, path) < 0)
        return ctl_fail(CTL_FAILED, "lock %s: %s", path, strerror(errno));
    execvp(*command, command);
    return ctl_fail(errno == ENOENT ? NO_SUCH_COMMAND : CANNOT_RUN, "%s: %s", *command,
                    strerror(errno));
}
