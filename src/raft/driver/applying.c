/* SPDX-License-Identifier: MIT */
/*
 * applying.c - what is committed goes to the node, in order, without a gap.
 *
 * Entries come from the cache or, after a restart, from the log on disk. They are handed over only
 * as far as the node keeps up, so that memory stays bounded: after RAFT_DRIVER_APPLY_BYTES it must
 * apply them all, and the rest of its backlog waits on disk.
 *
 * A snapshot that takes the state machine's place moves on what is handed over next: the node
 * pauses, installs it and says so. A read of the log that was begun before that comes back to
 * another world, and is dropped.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "base/number.h"
#include "base/report.h"
#include "raft/driver/driver_state.h"

enum { ENTRY_BYTES = 1024 }; /* counted for each, beside its payload */

static void hand_over_entries(struct raft_driver *d, const struct raft_entry *entries,
                              uint32_t count)
{
    assert(count > 0 && entries[0].index == d->handed_index + 1);
    d->handed_index = entries[count - 1].index;
    for (uint32_t i = 0; i < count; i++)
        d->handed_bytes += ENTRY_BYTES + (entries[i].payload ? entries[i].payload->bytes : 0);
    d->callbacks.apply(d->callbacks.ctx, entries, count);
}

void raft_driver_apply_fetched(struct raft_driver *d, struct fetch *f)
{
    bool wanted = !d->apply_paused && f->first == d->handed_index + 1;
    if (f->status == -EUCLEAN || (wanted && f->status == -ESTALE)) { /* damaged, or gone */
        d->callbacks.damaged(d->callbacks.ctx); /* nothing more can be handed over */
        return;
    }
    d->apply_fetching = false;
    d->apply_unreadable = wanted && f->status < 0;
    if (d->apply_unreadable)
        raft_driver_hand_over(d); /* a leader that cannot apply ends no lock lease and no TTL */
    if (wanted && f->status == 0)
        hand_over_entries(d, f->entries, f->count);
    else
        raft_driver_drop_fetched(f); /* what the disk has failed to read is fetched again */
}

static bool can_feed(const struct raft_driver *d)
{
    return d->handed_index < raft_commit_index(d->core) && !d->apply_fetching && !d->apply_paused &&
           d->handed_bytes < RAFT_DRIVER_APPLY_BYTES;
}

bool raft_driver_runnable(const struct raft_driver *d)
{
    return d->core && !d->closing && (d->pushed_write != d->last_write || can_feed(d));
}

void raft_driver_feed(struct raft_driver *d)
{
    struct raft_entry entries[RAFT_MAX_APPEND_ENTRIES];
    while (can_feed(d)) {
        uint64_t first = d->handed_index + 1, commit = raft_commit_index(d->core);
        uint32_t count = (uint32_t)min_of(commit - d->handed_index, RAFT_MAX_APPEND_ENTRIES);
        if (!raft_entry_cache_get(&d->cache, first, count, entries)) {
            d->apply_fetching = true;
            raft_driver_fetch(d, first, first + count - 1, NULL);
            return;
        }
        for (uint32_t i = 0; i < count; i++)
            buf_ref(entries[i].payload);
        hand_over_entries(d, entries, count);
    }
}

void raft_driver_applied(struct raft_driver *d, uint64_t index)
{
    if (d->apply_paused)
        return; /* raft_driver_installed() says where it stands */
    d->applied_index = index;
    if (index >= d->handed_index)
        d->handed_bytes = 0;
}

/* ---- Snapshots ---- */

void raft_driver_pause_apply(struct raft_driver *d, bool paused)
{
    d->apply_paused = paused;
    raft_driver_feed(d);
}

void raft_driver_installed(struct raft_driver *d, uint64_t index, uint64_t term,
                           uint64_t config_index, const struct buf *encoded)
{
    struct raft_config *config = memory_zalloc(sizeof(*config));
    /* None before the first: a restored cluster's is the entry behind what was restored. */
    if (encoded && !raft_config_decode(config, encoded->data, encoded->bytes))
        report_fatal("store.db: the configuration of the snapshot of entry %ju cannot be read. "
                     "Move the data directory away and restart this node with -join",
                     (uintmax_t)index);
    d->handed_index = d->applied_index = index;
    d->handed_bytes = 0;
    d->apply_paused = d->apply_unreadable = false;
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_INSTALLED,
                                             .installed = {.index = index,
                                                           .term = term,
                                                           .config_index = config_index,
                                                           .config = config}});
    memory_free(config);
}

void raft_driver_compact(struct raft_driver *d, uint64_t index)
{
    index = min_of(index, min_of(d->applied_index, raft_durable_index(d->core)));
    if (index <= raft_base_index(d->core))
        return;
    raft_compacted(d->core, index);
    raft_entry_cache_compact(&d->cache, index);
    raft_log_compact(d->log, index);
}

void raft_driver_offer_snapshot(struct raft_driver *d, raft_id to, uint64_t index, uint64_t term)
{
    assert(raft_role(d->core) == RAFT_LEADER);
    const struct raft_msg offer = {.kind = RAFT_MSG_SNAPSHOT,
                                   .from = d->identity.id,
                                   .to = to,
                                   .term = raft_term(d->core),
                                   .snapshot = {.index = index, .term = term}};
    raft_net_send(d->net, &offer, NULL);
}
