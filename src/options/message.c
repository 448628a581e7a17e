/* SPDX-License-Identifier: MIT */
#include "options/message.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

int options_fail(int status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fprintf(stderr, "raftfs: ");
    vfprintf(stderr, format, args);
    fprintf(stderr, "%s\n", status == OPTIONS_USAGE ? " (see raftfs --help)" : "");
    va_end(args);
    return status;
}

int options_print(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    bool printed = vprintf(format, args) >= 0 && fflush(stdout) == 0 && !ferror(stdout);
    va_end(args);
    return printed ? OPTIONS_DONE
                   : options_fail(OPTIONS_FAILED, "standard output: %s", strerror(errno));
}
