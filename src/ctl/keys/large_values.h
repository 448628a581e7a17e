/* SPDX-License-Identifier: MIT */
/*
 * large_values.h - values that exceed the results of a transaction, read from their files instead.
 *
 * They are kept as the lines that .raft/txn would have answered (txn_client.h). A revision is read
 * before its value, so the value is that revision's if a transaction confirms it afterwards.
 */
#ifndef RAFTFS_CTL_LARGE_VALUES_H
#define RAFTFS_CTL_LARGE_VALUES_H

#include "access/txn_client.h"

struct ctl;

enum { LARGE_VALUES_REVISION_BYTES = 24, LARGE_VALUES_ATTEMPTS = 50 };
constexpr size_t LARGE_VALUES_BYTES = 64 << 20; /* together */

/* All zero: none. */
struct large_values {
    struct array lines;
    size_t value_bytes; /* before escaping */
};

/* Adds a key; `revision` is empty if it is absent. Returns the exit status. */
int large_values_read(struct large_values *values, const struct ctl *ctl, const char *key,
                      char revision[LARGE_VALUES_REVISION_BYTES]);

/* Makes them the next results of a reply. */
void large_values_add_to(const struct large_values *values, struct txn_reply *reply);

/* Says that they changed during every attempt. Returns the exit status. */
int large_values_give_up(void);

#endif
