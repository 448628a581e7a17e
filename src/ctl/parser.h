/* SPDX-License-Identifier: MIT */
/* parser.h - reads the flags of a command line, and refuses those that flag_table.h lacks. */
#ifndef RAFTFS_CTL_PARSER_H
#define RAFTFS_CTL_PARSER_H

#include "ctl/command_table.h"

/*
 * Reads ctl->args after their first word: the flags of that command, or with NULL those before a
 * command's name. Marks them in `given`, and leaves the other words in ctl->args. Returns CTL_DONE
 * to go on, an exit status, or FLAG_ANSWERED.
 */
int parser_read_flags(struct ctl *ctl, const struct command *of, bool given[FLAG_END]);

#endif
