/* SPDX-License-Identifier: MIT */
/* usage.h - chooses the row of command_table.h that a command line means, or says why none fits. */
#ifndef RAFTFS_CTL_USAGE_H
#define RAFTFS_CTL_USAGE_H

#include "ctl/command_table.h"

/*
 * The form of the command that takes ctl->args and the given flags. NULL: it has printed a usage
 * error.
 */
const struct command *usage_choose(const struct ctl *ctl, const struct command *command,
                                   const bool given[FLAG_END]);

/* For a name that command_find() does not know. Returns CTL_USAGE. */
int usage_refuse_command(const char *name);

#endif
