/* SPDX-License-Identifier: MIT */
/*
 * kill_at_step.c - preloaded into raftfsctl: SIGKILL just before step number $RAFTFS_KILL_AT_STEP.
 *
 * A step is a call by which it can change the mount. The first is 1. Children are not affected.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#pragma GCC visibility push(default)

static long steps_left;

__attribute__((constructor)) static void start(void)
{
    const char *step = getenv("RAFTFS_KILL_AT_STEP");
    steps_left = step ? strtol(step, NULL, 10) : 0;
    unsetenv("RAFTFS_KILL_AT_STEP");
}

static void take_step(void)
{
    if (steps_left > 0 && --steps_left == 0)
        raise(SIGKILL);
}

ssize_t write(int fd, const void *buf, size_t n)
{
    take_step();
    return syscall(SYS_write, fd, buf, n);
}

int linkat(int fromfd, const char *from, int tofd, const char *to, int flags)
{
    take_step();
    return (int)syscall(SYS_linkat, fromfd, from, tofd, to, flags);
}

int mknodat(int fd, const char *path, mode_t mode, dev_t dev)
{
    take_step();
    return (int)syscall(SYS_mknodat, fd, path, mode, (unsigned)dev);
}

int utimensat(int fd, const char *path, const struct timespec times[2], int flags)
{
    take_step();
    return (int)syscall(SYS_utimensat, fd, path, times, flags);
}

#pragma GCC visibility pop
