/* SPDX-License-Identifier: MIT */
/*
 * allowance.h - limits the memory that a user's open special files hold in the daemon.
 *
 * Any user can open them, and the texts of transactions, their results and metrics stay until the
 * file is closed. Each handle is charged to the uid that opened it. Users other than root also
 * share a limit, because one user may have thousands of subordinate ids. A small text is never
 * refused, so a user at the limit can still run ordinary transactions; and the shared limit spares
 * a user who holds little.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_ALLOWANCE_H
#define RAFTFS_FUSE_ALLOWANCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

enum {
    ALLOWANCE_SMALL_BYTES = 4096,
    ALLOWANCE_LITTLE_BYTES = 256 * 1024,
    ALLOWANCE_USER_BYTES = 64 * 1024 * 1024,
    ALLOWANCE_SHARED_BYTES = 256 * 1024 * 1024,
};

/* A mount's. */
struct allowances {
    struct list users;   /* that have a handle */
    size_t shared_bytes; /* of all but root */
};

/* A handle's. */
struct allowance {
    struct allowance_user *user;
    size_t bytes;
};

void allowances_init(struct allowances *all);

void allowance_open(struct allowance *a, struct allowances *all, uint32_t uid);
void allowance_close(struct allowance *a);

/* Whether the handle may hold this much in all. */
bool allowance_covers(const struct allowance *a, size_t bytes);

/* It does hold this much, whether or not that is covered. */
void allowance_charge(struct allowance *a, size_t bytes);

#endif
