/* SPDX-License-Identifier: MIT */
#include "ctl/question.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

enum { ANSWER_BYTES = 8 };

/*
 * Where the answer comes from, or -1 without a terminal to ask on. Standard input may be taken,
 * as by the value in `echo 1 | raftfsctl put key`.
 */
static int open_terminal(void)
{
    if (!isatty(STDERR_FILENO))
        return -1;
    if (isatty(STDIN_FILENO))
        return fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
    return tcgetpgrp(STDERR_FILENO) == getpgrp() ? open("/dev/tty", O_RDONLY | O_CLOEXEC) : -1;
}

bool question_has_terminal(void)
{
    int terminal = open_terminal();
    if (terminal >= 0)
        close(terminal);
    return terminal >= 0;
}

/* Reads one line and no more, since what follows may be a value or a command's input. */
static bool reads_yes(int terminal)
{
    char answer[ANSWER_BYTES] = "", c = '\0';
    size_t used = 0;
    while (read(terminal, &c, 1) == 1 && c != '\n' && c != '\r')
        if (!isspace((unsigned char)c) && used < sizeof(answer) - 1)
            answer[used++] = c;
    if (c != '\n')
        fputc('\n', stderr);
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

void question_warn(const struct ctl *ctl, const char *format, ...)
{
    va_list args;
    if (ctl->yes)
        return;
    va_start(args, format);
    ctl_report("warning: ", "", format, args);
    va_end(args);
}

int question_confirm(const struct ctl *ctl, const char *format, ...)
{
    va_list args;
    if (ctl->yes)
        return CTL_DONE;
    va_start(args, format);
    ctl_report("warning: ", "", format, args);
    va_end(args);
    if (ctl->dry_run)
        return CTL_DONE;
    int terminal = open_terminal();
    if (terminal < 0)
        return ctl_fail(CTL_FAILED, "nothing was changed; there is no terminal to ask on, so add "
                                    "--yes if this is meant");
    fputs("Continue? [y/N] ", stderr);
    bool confirmed = reads_yes(terminal);
    close(terminal);
    return confirmed ? CTL_DONE
                     : ctl_fail(CTL_FAILED, "nothing was changed; --yes skips this question");
}
