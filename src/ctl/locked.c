/* SPDX-License-Identifier: MIT */
/*
 * locked.c - `raftfsctl lock`: takes the lock, then has the command supervised (supervisor.h).
 *
 * The command inherits the locked descriptor, so the mount fences it when the lock is lost.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "ctl/ctl.h"
#include "ctl/facts.h"
#include "ctl/supervisor.h"

/* The default of releases whose .status does not say. */
enum { DEFAULT_LEASE_MS = 10000 };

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

static int check_mount(const struct ctl *ctl, long *lease_ms)
{
    static struct facts facts;
    struct statfs filesystem;
    int fd = ctl_open(ctl, ".status", O_RDONLY);
    if (fd < 0 || fstatfs(fd, &filesystem) < 0 || !facts_read(fd, &facts))
        return ctl_fail(CTL_NO_MOUNT, "%s: %s", ctl->mount, strerror(errno));
    close(fd);
    if (filesystem.f_type != FUSE_SUPER_MAGIC)
        return ctl_fail(CTL_NO_MOUNT,
                        "%s is a data directory, where a lock would exclude no other node; give a "
                        "mount point with -m",
                        ctl->mount);
    bool has_peers = facts_member(&facts, 1, &(struct facts_member){0});
    if (has_peers && strtol(facts_get(&facts, "feature_level"), NULL, 10) == 0)
        ctl_fail(CTL_DONE,
                 "warning: until all members are upgraded, a lock excludes only on this node");
    *lease_ms = strtol(facts_get(&facts, "lock_lease_ms"), NULL, 10);
    if (*lease_ms <= 0)
        *lease_ms = DEFAULT_LEASE_MS;
    return CTL_DONE;
}

/* Not a symlink's target elsewhere, nor a special file, whose inode number has the top bit set. */
static bool is_replicated(const struct ctl *ctl, int fd)
{
    struct stat file, mount;
    return fstat(fd, &file) == 0 && stat(ctl->mount, &mount) == 0 && file.st_dev == mount.st_dev &&
           S_ISREG(file.st_mode) && file.st_ino >> 63 == 0;
}

static void on_alarm(int signal)
{
    (void)signal;
}

/* The alarm repeats, in case the first one comes before flock(2) waits. */
static int lock_within(int fd, double seconds)
{
    struct sigaction before, interrupt = {.sa_handler = on_alarm};
    long us = (long)(seconds * 1e6) + 1;
    struct itimerval alarm = {.it_value = {us / 1000000, us % 1000000}, .it_interval = {0, 50000}};
    sigaction(SIGALRM, &interrupt, &before);
    setitimer(ITIMER_REAL, &alarm, NULL);
    int error = flock(fd, LOCK_EX) == 0 ? 0 : errno;
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    sigaction(SIGALRM, &before, NULL);
    return error == EINTR ? EWOULDBLOCK : error;
}

/* 0 or an errno: EWOULDBLOCK if the time is up. */
static int take_lock(const struct ctl *ctl, int fd, const char *path)
{
    int error = flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
    if (error != EWOULDBLOCK || ctl->timeout_s == 0)
        return error;
    ctl_progress("waiting for the lock %s …", path);
    if (ctl->timeout_s > 0)
        error = lock_within(fd, ctl->timeout_s);
    else
        error = flock(fd, LOCK_EX) == 0 ? 0 : errno;
    ctl_progress("%s", "");
    return error;
}

static int status_of(int error)
{
    return error == ETIMEDOUT || error == EROFS ? CTL_NO_QUORUM : CTL_FAILED;
}

int ctl_lock(const struct ctl *ctl)
{
    char path[2 * CTL_PATH_BYTES];
    long lease_ms = 0;
    char **command = ctl->args + 1;
    if (*command && strcmp(*command, "--") == 0)
        command++;
    if (!*command)
        return ctl_fail(CTL_USAGE, "missing command: raftfsctl lock FILE -- COMMAND");
    int status = check_mount(ctl, &lease_ms);
    if (status != CTL_DONE)
        return status;
    path_of(ctl, ctl->args[0], path);
    if (!is_in_mount(ctl, path))
        return ctl_fail(CTL_FAILED, "%s: there is no such directory in the raftfs at %s", path,
                        ctl->mount);
    int fd = open(path, O_RDONLY | O_CREAT | O_NONBLOCK | O_NOFOLLOW, 0666);
    if (fd < 0 && errno == ELOOP) /* a symlink's target is not created: it may be anywhere */
        fd = open(path, O_RDONLY | O_NONBLOCK);
    if (fd < 0)
        return ctl_fail(status_of(errno), "%s: %s", path, strerror(errno));
    if (!is_replicated(ctl, fd))
        return ctl_fail(CTL_FAILED,
                        "%s: a lock on it would exclude no other node; name a regular file in %s",
                        path, ctl->mount);
    int error = take_lock(ctl, fd, path);
    if (error == EWOULDBLOCK)
        return ctl_fail(CTL_LOCK_BUSY, "%s is still locked after %g s; the command was not run",
                        path, ctl->timeout_s);
    if (error)
        return ctl_fail(status_of(error), "lock %s: %s", path, strerror(error));
    return supervisor_run(fd, path, lease_ms, command);
}
