/* SPDX-License-Identifier: MIT */
/* time_budget.h - a token bucket that limits work to a share of elapsed time. */
#ifndef RAFTFS_FUSE_INOTIFY_TIME_BUDGET_H
#define RAFTFS_FUSE_INOTIFY_TIME_BUDGET_H

#include <stdint.h>

enum { BUDGET_SAVED_US = 100 * 1000 };

struct time_budget {
    uint64_t share; /* one part in so many */
    int64_t left_us;
    uint64_t since_us;
};

void time_budget_init(struct time_budget *budget, uint64_t share);

/* How long until something is left; 0: there is. */
uint64_t time_budget_wait_us(struct time_budget *budget);

void time_budget_spend(struct time_budget *budget, uint64_t took_us);

#endif
