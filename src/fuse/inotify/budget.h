/* SPDX-License-Identifier: MIT */
/* budget.h - a token bucket that limits work to a share of elapsed time. */
#ifndef RAFTFS_FUSE_INOTIFY_BUDGET_H
#define RAFTFS_FUSE_INOTIFY_BUDGET_H

#include <stdint.h>

enum { BUDGET_SAVED_US = 100 * 1000 };

struct budget {
    uint64_t share; /* one part in so many */
    int64_t left_us;
    uint64_t since_us;
};

void budget_init(struct budget *budget, uint64_t share);

/* How long until something is left; 0: there is. */
uint64_t budget_wait_us(struct budget *budget);

void budget_spend(struct budget *budget, uint64_t took_us);

#endif
