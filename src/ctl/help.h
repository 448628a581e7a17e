/* SPDX-License-Identifier: MIT */
/* help.h - `help [COMMAND]` and `--help`, made of the tables of commands and flags. */
#ifndef RAFTFS_CTL_HELP_H
#define RAFTFS_CTL_HELP_H

#include "base/text.h"
#include "ctl/command_table.h"

/* `command` is its first row, or NULL for all. */
void help_print(const struct command *command, bool json);

/* As in "rm KEY… [--if-revision N]". */
void help_add_synopsis(struct text *text, const struct command *form);

/* As a synopsis has it: "-p" or "--ttl". */
void help_add_flag_name(struct text *text, enum flag flag);

#endif
