/* SPDX-License-Identifier: MIT */
/*
 * wrong_clock.c - shifts one process's real time, through LD_PRELOAD.
 *
 * WRONG_CLOCK names a symbolic link whose target is the offset in seconds, such as -259200. It is
 * read at each call, so a test can set the clock of a running node. Without the link there is no
 * offset.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long offset_s(void)
{
    char text[32] = "";
    int error = errno;
    const char *link = getenv("WRONG_CLOCK");
    long offset = link && readlink(link, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : 0;
    errno = error;
    return offset;
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
    int status = (int)syscall(SYS_clock_gettime, clock, t);
    if (status == 0 && clock == CLOCK_REALTIME)
        t->tv_sec += offset_s();
    return status;
}
