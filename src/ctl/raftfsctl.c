/* SPDX-License-Identifier: MIT */
/* raftfsctl.c - main: the steps from a command line to its exit status. */
#include <signal.h>

#include "ctl/dispatch.h"
#include "ctl/help.h"
#include "ctl/parser.h"
#include "ctl/signals.h"
#include "ctl/streams.h"
#include "ctl/usage.h"

/* `name` is NULL for all commands. */
static int help(const struct ctl *ctl, const char *name)
{
    const struct command *command = name ? command_find(name) : NULL;
    if (name && !command)
        return usage_refuse_command(name);
    help_print(command, ctl->json);
    return CTL_DONE;
}

/* Returns an exit status, or FLAG_ANSWERED. */
static int run(struct ctl *ctl)
{
    bool given[FLAG_END] = {false};
    int status = parser_read_flags(ctl, nullptr, given);
    if (status != CTL_DONE)
        return status;

    const char *name = ctl->args[0];
    const struct command *command = name ? command_find(name) : NULL;
    if (!command && ctl->help)
        return help(ctl, NULL);
    if (!name)
        return ctl_fail(CTL_USAGE, "missing command; try raftfsctl status");
    if (!command)
        return usage_refuse_command(name);

    if (command->before_flags)
        status = command->before_flags(ctl);
    if (status == CTL_DONE)
        status = parser_read_flags(ctl, command, given);
    if (status != CTL_DONE)
        return status;
    if (ctl->help)
        return help(ctl, name);
    if (command->traits & COMMAND_IS_HELP)
        return help(ctl, ctl->args[0]);

    const struct command *form = usage_choose(ctl, command, given);
    return form ? dispatch_command(ctl, form) : CTL_USAGE;
}

int main(int argc, char **argv)
{
    struct ctl ctl = {.timeout_s = -1, .args = argv, .arg_count = argc};
    signal(SIGCHLD, SIG_DFL); /* if it was inherited as ignored, no child would leave a status */
    streams_open();
    int status = run(&ctl);
    status = streams_finish(status == FLAG_ANSWERED ? CTL_DONE : status);
    signals_deliver();
    return status;
}
