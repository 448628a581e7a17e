/* SPDX-License-Identifier: MIT */
/*
 * help.h - `help [COMMAND]` and `--help`.
 *
 * A command's help is its part of the usage text, so the two cannot differ. In that text a line
 * that starts with two spaces and a command's name begins one of its forms, and lines that are
 * indented further continue it.
 */
#ifndef RAFTFS_CTL_HELP_H
#define RAFTFS_CTL_HELP_H

#include <stdbool.h>

/* `command` is NULL for all. False, with nothing printed: there is no such command. */
bool help_print(const char *usage, const char *command, bool json);

#endif
