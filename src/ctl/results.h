/* SPDX-License-Identifier: MIT */
/*
 * results.h - what .raft/txn answers after a success, printed for people or as JSON.
 *
 * The text is "index N", then a line for each `get`. It ends with a NUL, and is taken apart in
 * place.
 */
#ifndef RAFTFS_CTL_RESULTS_H
#define RAFTFS_CTL_RESULTS_H

#include <stdbool.h>

/* With `as_lines`, each value ends with a newline. False: it has reported absent keys. */
bool results_print_values(char *text, bool as_lines);

void results_print_json(char *text);

#endif
