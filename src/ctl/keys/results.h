/* SPDX-License-Identifier: MIT */
/* results.h - what .raft/txn answers after a success, printed for people or as JSON. */
#ifndef RAFTFS_CTL_KEYS_RESULTS_H
#define RAFTFS_CTL_KEYS_RESULTS_H

#include "access/txn_client.h"

/* Each of several values ends with a newline, as does one on a terminal. False: keys are absent. */
bool results_print_values(struct txn_reply *reply, bool are_several);
bool results_print_value(const struct txn_result *result, bool are_several);

/* Each key on a line, and then its value. `index` is NULL if there is none. */
void results_print_files(const struct txn_result *files, size_t count);
void results_print_files_json(const uint64_t *index, const struct txn_result *files, size_t count);

/* `revision` is that of a put, or 0. */
void results_print_json(struct txn_reply *reply, uint64_t revision);

/* As .raft/txn gave them, with further escapes for a terminal. It consumes the reply. */
void results_print_lines(struct txn_reply *reply);

#endif
