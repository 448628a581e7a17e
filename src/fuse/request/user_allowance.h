/* SPDX-License-Identifier: MIT */
/*
 * user_allowance.h - limits what one user holds of the daemon's memory and of the kernel's queue.
 *
 * An open special file is charged to the uid that opened it, a request (fair_share.h) to the uid
 * that sent it. Users other than root also share a limit, because one user may have thousands of
 * subordinate ids. A small text is never refused, so a user at the limit can still run ordinary
 * transactions; and the shared limits of texts and transfers spare a user who holds little.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_USER_ALLOWANCE_H
#define RAFTFS_FUSE_USER_ALLOWANCE_H

#include <stddef.h>
#include <stdint.h>

#include "base/map.h"

enum { ALLOWANCE_SMALL_BYTES = 4096 };

/* Each has limits of its own (user_allowance.c). */
enum allowance_kind {
    ALLOWANCE_TEXTS,         /* bytes of transactions, their results and metrics, until close(2) */
    ALLOWANCE_TRANSFERS,     /* bytes of READs and WRITEs in progress */
    ALLOWANCE_SLOTS,         /* the number of those */
    ALLOWANCE_WAITS,         /* READs that may wait for an event */
    ALLOWANCE_UNKNOWN_CALLS, /* requests beyond those two that may or may not be asynchronous */
    ALLOWANCE_KINDS
};

/* A mount's. */
struct allowances {
    struct map users;               /* that have an open allowance, by uid */
    size_t shared[ALLOWANCE_KINDS]; /* of all but root */
};

/* A handle's or a request's. */
struct allowance {
    struct allowance_user *user; /* NULL: it is not open */
    enum allowance_kind kind;
    size_t amount;
};

void user_allowance_open(struct allowance *a, struct allowances *all, uint32_t uid,
                         enum allowance_kind kind);
void user_allowance_close(struct allowance *a);

/* Whether its owner may hold this much in all. */
bool user_allowance_covers(const struct allowance *a, size_t amount);

/* It does hold this much, whether or not that is covered. */
void user_allowance_charge(struct allowance *a, size_t amount);

#endif
