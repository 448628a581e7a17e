/* SPDX-License-Identifier: MIT */
#include "store/apply/elapsed.h"

enum { PRECISION = 16 }; /* thinning takes at most this fraction off an age */

static uint64_t row_hash(const struct store_tick *tick)
{
    const uint64_t fields[] = {tick->index, tick->elapsed_us};
    return tree_row_hash(TREE_ROW_TICK, fields, 2, NULL, 0);
}

uint32_t elapsed_read(struct sql *sql, struct store_tick ticks[STORE_TICKS])
{
    uint32_t count = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_TICK_LIST);
    while (count < STORE_TICKS && sql_step(sql, s))
        ticks[count++] = (struct store_tick){.index = sql_u64(s, 0), .elapsed_us = sql_u64(s, 1)};
    sql_done(s);
    return count;
}

uint64_t elapsed_scrub(struct sql *sql)
{
    struct store_tick ticks[STORE_TICKS];
    uint64_t sum = 0;
    for (uint32_t i = 0, count = elapsed_read(sql, ticks); i < count; i++)
        sum += row_hash(&ticks[i]);
    return sum;
}

/* Drops each row whose neighbours are close to each other, for their age. */
static void thin_out(struct txn *t, const struct store_tick *ticks, uint32_t count, uint64_t now_us)
{
    uint64_t newer_us = now_us;
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (newer_us - ticks[i + 1].elapsed_us > (now_us - newer_us) / PRECISION) {
            newer_us = ticks[i].elapsed_us;
            continue;
        }
        sql_number(t->sql, SQL_TICK_DELETE, ticks[i].index, 0);
        t->state.fingerprint -= row_hash(&ticks[i]);
    }
}

int elapsed_tick(struct txn *t, const struct command *c, struct store_result *r)
{
    struct store_tick ticks[STORE_TICKS];
    (void)r;
    uint32_t count = elapsed_read(t->sql, ticks);
    struct store_tick last = count ? ticks[0] : (struct store_tick){0};
    if (c->if_version != last.index || c->size > INT64_MAX - last.elapsed_us)
        return 0;
    struct store_tick tick = {.index = t->index, .elapsed_us = last.elapsed_us + c->size};
    sql_number(t->sql, SQL_TICK_PUT, tick.index, tick.elapsed_us);
    t->state.fingerprint += row_hash(&tick);
    thin_out(t, ticks, count, tick.elapsed_us);
    return 0;
}
