/* SPDX-License-Identifier: MIT */
/* locks.h - the lines of .raft/locks, for other commands than `locks`. */
#ifndef RAFTFS_CTL_CLUSTER_LOCKS_H
#define RAFTFS_CTL_CLUSTER_LOCKS_H

#include <stdint.h>

#include "ctl/ctl.h"

struct listed_lock {
    const char *key; /* one of the file's names; NULL: it has none */
    uint64_t ino;
};

/* Goes on while `visit` returns CTL_DONE. Returns an exit status, and has reported a failure. */
int locks_visit(const struct ctl *ctl, int (*visit)(void *ctx, const struct listed_lock *lock),
                void *ctx);

#endif
