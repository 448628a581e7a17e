/* SPDX-License-Identifier: MIT */
#include "node/duties/rewrite_expiry.h"

#include "base/map.h"
#include "base/stretch.h"
#include "store/apply/command.h"

void rewrite_expiry_init(struct rewrite_expiry *o, struct store *store, struct changes *changes,
                         uv_loop_t *loop)
{
    o->store = store;
    o->changes = changes;
    o->loop = loop;
    o->query.data = o;
}

void rewrite_expiry_close(struct rewrite_expiry *o)
{
    o->closing = true;
    for (uint32_t i = 0; i < REWRITE_EXPIRY_AT_ONCE; i++)
        if (o->ends[i].change.command)
            changes_cancel(o->changes, &o->ends[i].change);
}

/* If it failed, a later tick finds the claim again. */
static void on_ended(struct backend_change *change, int status, const struct store_result *result)
{
    (void)status;
    (void)result;
    map_entry(change, struct rewrite_end, change)->expiry->pending--;
}

static void end_claim(struct rewrite_expiry *o, struct rewrite_end *end,
                      const struct store_claim *claim)
{
    struct command command = {.op = COMMAND_END_REWRITE,
                              .ino = claim->ino,
                              .owner = claim->session,
                              .ended = claim->number | REWRITES_EARLY};
    *end = (struct rewrite_end){.expiry = o,
                                .change = {.command = command_encode(&command), .done = on_ended}};
    o->pending++;
    o->ended++;
    changes_submit(o->changes, &end->change);
}

static void find(uv_work_t *work)
{
    struct rewrite_expiry *o = work->data;
    o->found_count = store_find_overdue(o->store, o->asked_index, o->found, REWRITE_EXPIRY_AT_ONCE);
}

static void on_found(uv_work_t *work, int status)
{
    (void)status;
    struct rewrite_expiry *o = work->data;
    o->asking = false;
    if (o->found_count == 0)
        o->clear_index = o->asked_index;
    for (int i = 0; i < o->found_count && !o->closing; i++)
        end_claim(o, &o->ends[i], &o->found[i]);
}

static void tick(struct rewrite_expiry *o)
{
    uint64_t *sample = &o->samples[o->ticks % REWRITE_EXPIRY_TICKS];
    uint64_t old_index = o->ticks >= REWRITE_EXPIRY_TICKS ? *sample : 0;
    *sample = store_applied_index(o->store);
    o->ticks++;
    if (old_index <= o->clear_index || o->asking || o->pending)
        return;
    o->asking = true;
    o->asked_index = old_index;
    uv_queue_work(o->loop, &o->query, find, on_found);
}

uint64_t rewrite_expiry_pump(struct rewrite_expiry *o, bool leads, uint64_t now_us)
{
    if (!leads || o->closing) {
        o->ticks = 0;
        return UINT64_MAX;
    }
    if (store_applied_index(o->store) <= o->clear_index)
        return UINT64_MAX; /* an idle leader does not wake up for this */
    if (now_us >= o->tick_us) {
        o->tick_us = now_us + stretched(REWRITE_EXPIRY_TICK_MS) * 1000;
        tick(o);
    }
    return o->tick_us;
}
