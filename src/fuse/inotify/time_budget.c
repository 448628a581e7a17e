/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/time_budget.h"

#include "base/clock.h"

void time_budget_init(struct time_budget *b, uint64_t share)
{
    *b = (struct time_budget){
        .share = share, .left_us = BUDGET_SAVED_US, .since_us = clock_mono_us()};
}

uint64_t time_budget_wait_us(struct time_budget *b)
{
    uint64_t earned_us = (clock_mono_us() - b->since_us) / b->share;
    b->since_us += earned_us * b->share;
    b->left_us += (int64_t)earned_us;
    if (b->left_us > BUDGET_SAVED_US)
        b->left_us = BUDGET_SAVED_US;
    return b->left_us > 0 ? 0 : ((uint64_t)-b->left_us + 1) * b->share;
}

/* The debt is bounded: a call that waited long for a lock must not stop the work for minutes. */
void time_budget_spend(struct time_budget *b, uint64_t took_us)
{
    b->left_us -= (int64_t)took_us;
    if (b->left_us < -BUDGET_SAVED_US)
        b->left_us = -BUDGET_SAVED_US;
}
