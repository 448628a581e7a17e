/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/mount_handover.h"
#include "fuse/cache/layer.h"
#include "fuse/connection.h"
#include "fuse/continuity/epoch.h"
#include "fuse/fence/fenced_handles.h"

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/continuity/handle_handover.h"
#include "fuse/continuity/suspension.h"
#include "fuse/fence/layer.h"
#include "fuse/file/kept.h"
#include "fuse/file/listings.h"
#include "fuse/file/writeback_errors.h"
#include "fuse/inotify/relay.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/lock/held_locks.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/rewrite/rewrite_ending.h"
#include "fuse/special/special.h"

enum { WALK_TABLES = 7 };

static struct walk *walk_table(struct mount *m, uint64_t table)
{
    struct walk *tables[WALK_TABLES] = {&m->requests->looked,  &m->requests->retried,
                                        &m->requests->refused, &m->requests->retried_at,
                                        &m->requests->rewalks, &m->requests->found,
                                        &m->requests->doubted};
    return tables[table];
}

static void save_walks(struct mount *m, struct handover *h)
{
    for (unsigned table = 0; table < WALK_TABLES; table++) {
        const struct walk *walk = walk_table(m, table);
        for (unsigned i = 0; i < WALK_SETS * WALK_WAYS; i++) {
            const struct walk_record *noted = &walk->sets[i % WALK_SETS][i / WALK_SETS];
            const struct handover_walk record = {table, noted->walker, noted->value};
            if (record.thread)
                handover_add(h, HANDOVER_WALK, record);
        }
    }
}

void mount_handover_save(struct mount *m, struct handover *h)
{
    debug_assert_thread("loop");
    const struct revocations *revocations = &m->cache->notifier.revocations;
    notify_save(m, h);
    uint64_t changes_lost_after = relay_save(m, h);
    const struct handover_mount record = {.fuse_fd = (uint64_t)fuse_session_fd(m->session),
                                          .mounted_ns = m->mounted_ns,
                                          .handle_counter = m->counters.handle,
                                          .handle_at_loss = m->counters.handle_at_loss,
                                          .inode_counter = m->counters.inode,
                                          .claim_counter = m->counters.claim,
                                          .state_counter = m->counters.state,
                                          .txn_nodeid = m->counters.txn_nodeid,
                                          .lock_lease = m->locks->lease,
                                          .lost_leases = m->locks->lost_leases,
                                          .lock_ticket = m->locks->ticket,
                                          .lock_checked_us = m->locks->checked_us,
                                          .needs_survey = m->fencing->fence.scans > 0,
                                          .survey_spreads = m->fencing->fence.spreads,
                                          .revocations_made = revocations->made,
                                          .revocations_after_index = revocations->after_index,
                                          .revocations_invalidated = revocations->invalidated,
                                          .revocations_invalidated_us = revocations->invalidated_us,
                                          .invalidate_everything =
                                              m->cache->notifier.inodes.everything ||
                                              m->cache->notifier.names.everything ||
                                              m->cache->notifier.has_unchecked_names,
                                          .caches_names = m->cache->notifier.caches_names,
                                          .epoch_base = m->epoch->base,
                                          .epoch_highest = m->epoch->highest,
                                          .last_inherited_handle = m->counters.handle_at_takeover,
                                          .inherited_index = m->ledger_updates->inherited_index,
                                          .is_uninformed = buffer_is_uninformed(m),
                                          .changes_lost_after = changes_lost_after};
    handover_add(h, HANDOVER_MOUNT, record);
    handover_add_data(h, m->connection->init_request.data, m->connection->init_request.bytes);
    epoch_save(m->epoch, h);
    save_walks(m, h);
    handle_save_all(m, h);
    listings_save(m, h);
    rewrite_save_all(m, h);
    rewrite_ending_save_all(m, h);
    deferred_save_all(m, h);
    held_locks_save(m, h);
    buffer_save_losses(m, h);
    special_save_all(m, h);
    suspension_save(m, h);
}

static void restore_counters(struct mount *m, const struct handover_mount *record)
{
    m->mounted_ns = record->mounted_ns;
    m->counters.handle = record->handle_counter;
    m->counters.handle_at_loss = record->handle_at_loss;
    m->counters.inode = (uint32_t)record->inode_counter;
    m->counters.claim = record->claim_counter;
    m->counters.state = record->state_counter + 1; /* .status has changed */
    m->counters.txn_nodeid = record->txn_nodeid;
    m->counters.handle_at_takeover = record->last_inherited_handle;
    m->ledger_updates->inherited_index = record->inherited_index;
    m->cache->notifier.inherited_index = record->inherited_index;
    m->epoch->base = record->epoch_base;
    m->epoch->highest = record->epoch_highest;
    m->locks->lease = record->lock_lease;
    m->locks->lost_leases = (uint32_t)record->lost_leases;
    m->locks->ticket = record->lock_ticket;
    m->locks->checked_us = record->lock_checked_us;
    m->cache->notifier.revocations =
        (struct revocations){.made = record->revocations_made,
                             .queued = record->revocations_made,
                             .after_index = record->revocations_after_index,
                             .replaced_us = clock_mono_us(),
                             .replaced_index = store_applied_index(m->store),
                             .invalidated = record->revocations_invalidated,
                             .invalidated_us = record->revocations_invalidated_us};
    m->cache->notifier.inodes.everything = record->invalidate_everything;
    m->cache->notifier.names.everything = record->invalidate_everything;
}

void mount_handover_restore(struct mount *m, const struct handover *h)
{
    debug_assert_thread("loop");
    struct handover_mount record;
    struct handover_walk walk;
    handover_get(h, HANDOVER_MOUNT, record);
    restore_counters(m, &record);
    handover_for_each (cursor, h, HANDOVER_WALK, walk)
        if (walk.table < WALK_TABLES)
            last_walk_note(walk_table(m, walk.table), walk.thread, walk.nodeid);
    epoch_restore(m->epoch, h);
    notify_restore(m, h, record.caches_names);
    relay_restore(m, h, record.changes_lost_after);
    handle_restore_all(m, h);
    writeback_errors_restore(m);
    size_refresh_unsettle_all(m);
    listings_restore(m, h);
    rewrite_restore_all(m, h);
    rewrite_ending_restore_all(m, h);
    deferred_restore_all(m, h);
    held_locks_restore(m, h);
    fence_open(m);
    special_restore_all(m, h);
    kept_restore(m, h);
    buffer_restore_losses(m, h);
    buffer_set_uninformed(m, record.is_uninformed);
    m->fencing->fence.spreads = record.survey_spreads;
    if (record.needs_survey)
        fenced_handles_find(m);
}
