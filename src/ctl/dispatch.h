/* SPDX-License-Identifier: MIT */
/* dispatch.h - runs a command, with the steps before and after it that its row asks for. */
#ifndef RAFTFS_CTL_DISPATCH_H
#define RAFTFS_CTL_DISPATCH_H

#include "ctl/command_table.h"

/* `form` is that of usage_choose(). Returns the exit status. */
int dispatch_command(struct ctl *ctl, const struct command *form);

#endif
