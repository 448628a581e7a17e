/* SPDX-License-Identifier: MIT */
#include "store/apply/elapsed.h"

#include "store/tables/tick.h"

enum { PRECISION = 16 }; /* thinning takes at most this fraction off an age */

/* Drops each row whose neighbours are close to each other, for their age. */
static void thin_out(struct txn *t, const struct store_tick *ticks, uint32_t count, uint64_t now_us)
{
    uint64_t newer_us = now_us;
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (newer_us - ticks[i + 1].elapsed_us > (now_us - newer_us) / PRECISION) {
            newer_us = ticks[i].elapsed_us;
            continue;
        }
        tick_table_remove(t, &ticks[i]);
    }
}

int elapsed_tick(struct txn *t, const struct command *c, struct store_result *r)
{
    struct store_tick ticks[STORE_TICKS];
    (void)r;
    uint32_t count = tick_table_read(t->sql, ticks);
    struct store_tick last = count ? ticks[0] : (struct store_tick){0};
    if (c->if_version != last.index || c->size > INT64_MAX - last.elapsed_us)
        return 0;
    struct store_tick tick = {.index = t->index, .elapsed_us = last.elapsed_us + c->size};
    tick_table_add(t, &tick);
    thin_out(t, ticks, count, tick.elapsed_us);
    return 0;
}
