/* SPDX-License-Identifier: MIT */
/*
 * stuck_open.c - makes open(2) of chosen paths block for ever, through LD_PRELOAD.
 *
 * STUCK_OPENS names a directory. A path is chosen while it also exists below that, so a test can
 * stand in for a process that holds a lock which /proc needs.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "next.h"

static bool is_chosen(const char *path)
{
    char marker[PATH_MAX];
    struct stat st;
    const int error = errno;
    const char *top = getenv("STUCK_OPENS");
    const bool chosen = top && snprintf(marker, sizeof(marker), "%s%s", top, path) < PATH_MAX &&
                        stat(marker, &st) == 0 && S_ISREG(st.st_mode);
    errno = error;
    return chosen;
}

int open64(const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    const bool has_mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
    const mode_t mode = has_mode ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    while (is_chosen(path))
        pause();
    return NEXT(open64)(path, flags, mode);
}
