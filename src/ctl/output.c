/* SPDX-License-Identifier: MIT */
/* output.c - errors and progress, on standard error. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "ctl/ctl.h"

static bool progress_shown;

int ctl_fail(int status, const char *format, ...)
{
    va_list args;
    ctl_progress("%s", "");
    va_start(args, format);
    fprintf(stderr, "raftfsctl: ");
    vfprintf(stderr, format, args);
    fprintf(stderr, "%s\n", status == CTL_USAGE ? " (see raftfsctl --help)" : "");
    va_end(args);
    return status;
}

void ctl_progress(const char *format, ...)
{
    char line[256];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    if (!isatty(STDERR_FILENO) || (!line[0] && !progress_shown))
        return;
    fprintf(stderr, "\r\033[K%s", line);
    fflush(stderr);
    progress_shown = line[0] != '\0';
}
