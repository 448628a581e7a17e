/* SPDX-License-Identifier: MIT */
#include "node/duties/file_expiry.h"

#include <errno.h>

#include "base/map.h"
#include "base/number.h"
#include "store/buffering/buffering.h"

enum {
    NOTE_US = 100 * 1000,
    LOOK_US = 1000 * 1000,
    TICK_FRACTION = 8,
    CLOCK_ERROR = 8, /* a clock is fast by at most an eighth */
};

void file_expiry_init(struct file_expiry *e, struct store *store, struct changes *changes,
                      uv_loop_t *loop)
{
    e->store = store;
    e->changes = changes;
    e->loop = loop;
    e->query.data = e;
}

void file_expiry_close(struct file_expiry *e)
{
    e->closing = true;
    if (e->tick.command)
        changes_cancel(e->changes, &e->tick);
    for (uint32_t i = 0; i < FILE_EXPIRY_AT_ONCE; i++)
        if (e->removals[i].change.command)
            changes_cancel(e->changes, &e->removals[i].change);
}

/* ---- Removing ---- */

/* If it failed, the next query finds the file again. */
static void on_removed(struct backend_change *change, int status, const struct store_result *result)
{
    struct file_expiry *e = map_entry(change, struct removal, change)->expiry;
    e->pending--;
    e->is_refused |= status == 0 && result->status == -EBUSY;
    if (status == 0 && result->status == 0 &&
        e->found_count == FILE_EXPIRY_AT_ONCE) /* there may be more */
        e->check_us = 0;
}

static void remove_found(struct file_expiry *e)
{
    e->pending = e->found_count;
    for (uint32_t i = 0; i < e->found_count; i++) {
        struct command expire = {
            .op = COMMAND_EXPIRE, .ino = e->found[i].ino, .if_version = e->found[i].changed};
        e->removals[i] = (struct removal){
            .expiry = e, .change = {.command = command_encode(&expire), .done = on_removed}};
        changes_submit(e->changes, &e->removals[i].change);
    }
}

/* ---- Ticks ---- */

/* If it failed, the next one counts its time, too. */
static void on_ticked(struct backend_change *change, int status, const struct store_result *result)
{
    (void)change;
    (void)status;
    (void)result;
}

/*
 * What has passed since the last tick is lost if all nodes restart. So it is kept to a fraction of
 * the shortest TTL, and of this node's uptime, which is short where restarts are frequent.
 */
static bool tick_is_due(const struct file_expiry *e)
{
    const uint64_t longest_us = (uint64_t)3600 * 1000 * 1000;
    uint64_t ttl_us = e->elapsed.shortest_ttl_s * 1000 * 1000;
    uint64_t uptime_us = ages_of(&e->ages, 0, e->asked_us), since_us = e->since_tick_us;
    if (ttl_us == 0 || e->tick.command)
        return false;
    if (e->elapsed.count == 0 || since_us >= longest_us)
        return true;
    return since_us >= LOOK_US / 2 &&
           (since_us >= ttl_us / TICK_FRACTION || since_us >= uptime_us / TICK_FRACTION);
}

static void propose_tick(struct file_expiry *e)
{
    struct command tick = {.op = COMMAND_TICK,
                           .if_version = e->elapsed.count ? e->elapsed.ticks[0].index : 0,
                           .size = e->since_tick_us};
    e->tick = (struct backend_change){.command = command_encode(&tick), .done = on_ticked};
    changes_submit(e->changes, &e->tick);
}

/* As ages_reached(), by the ticks. */
static uint64_t ticks_reached(const struct file_expiry *e, uint64_t age_us)
{
    const struct store_tick *ticks = e->elapsed.ticks;
    for (uint32_t i = 0; i < e->elapsed.count; i++)
        if (ticks[0].elapsed_us - ticks[i].elapsed_us + e->since_tick_us >= age_us)
            return ticks[i].index;
    return 0;
}

/* ---- Finding ---- */

static uint64_t reached(void *ctx, uint64_t seconds)
{
    const struct file_expiry *e = ctx;
    uint64_t age_us = seconds * 1000 * 1000;
    age_us += age_us / CLOCK_ERROR;
    return max_of(ages_reached(&e->ages, age_us, e->asked_us), ticks_reached(e, age_us));
}

static void find(uv_work_t *work)
{
    struct file_expiry *e = work->data;
    struct store_ages ages = {.reached = reached, .ctx = e};
    if (store_read_elapsed(e->store, &e->elapsed) < 0)
        e->elapsed.shortest_ttl_s = e->elapsed.count = 0;
    e->since_tick_us =
        e->elapsed.count ? ages_of(&e->ages, e->elapsed.ticks[0].index, e->asked_us) : 0;
    int status =
        store_find_expired(e->store, &ages, e->found, FILE_EXPIRY_AT_ONCE, &e->found_count);
    e->unreadable = status == -EIO;
    if (status < 0)
        e->found_count = 0;
}

static void on_found(uv_work_t *work, int status)
{
    (void)status;
    struct file_expiry *e = work->data;
    e->asking = false;
    e->queries += !e->unreadable;
    if (e->closing)
        return;
    if (tick_is_due(e))
        propose_tick(e);
    remove_found(e);
}

/* What was applied before the clock was read. */
static void note(struct file_expiry *e, uint64_t now_us)
{
    if (!e->asking && now_us >= e->note_us) {
        ages_note(&e->ages, e->applied_index, now_us);
        e->note_us = now_us + NOTE_US;
    }
    e->applied_index = store_applied_index(e->store);
}

uint64_t file_expiry_pump(struct file_expiry *e, bool leads, uint64_t now_us)
{
    note(e, now_us);
    if (!leads || e->asking || e->closing || e->pending)
        return UINT64_MAX; /* its completion wakes the loop */
    const uint64_t version = store_buffering_version(e->store);
    if (now_us < e->check_us && !(e->is_refused && version != e->buffering_version))
        return e->check_us;
    e->is_refused = false;
    e->buffering_version = version;
    e->check_us = now_us + LOOK_US;
    e->asking = true;
    e->asked_us = now_us;
    uv_queue_work(e->loop, &e->query, find, on_found);
    return UINT64_MAX;
}

struct stall_sample file_expiry_progress(const struct file_expiry *e)
{
    return (struct stall_sample){.waits = e->asking || e->unreadable, .advanced = e->queries};
}
