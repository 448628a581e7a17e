/* SPDX-License-Identifier: MIT */
/* deferred_handover.c - keeps deferred changes pending across a restart in place. */
#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/deferred_change.h"
#include "store/handover_attr.h"

static void save(const struct deferred *d, struct handover *h)
{
    const struct mount *m = d->handle->mount;
    const bool may_have_emptied = d->may_have_emptied || state_of(d) == DEFERRED_UNKNOWN;
    struct handover_deferred record = {.handle = d->handle->id.key,
                                       .failed = deferred_has_failed(state_of(d)),
                                       .unreported =
                                           deferred_has_failed(state_of(d)) && d->duty == DUTY_OWED,
                                       .never_applied = state_of(d) == DEFERRED_FAILED,
                                       .failed_close = d->duty == DUTY_CLOSING,
                                       .may_have_emptied = may_have_emptied,
                                       .lease = d->lease,
                                       .follows_losses = d->loss_mark == m->hooks->loss_mark(m),
                                       .version = d->version,
                                       .uid = d->caller.uid,
                                       .gid = d->caller.gid,
                                       .group_count = d->caller.group_count,
                                       .capabilities = d->caller.capabilities,
                                       .is_creation = d->is_creation,
                                       .parent = d->creation.key,
                                       .parent_ctime_ns = (uint64_t)d->parent_ctime_ns,
                                       .mode = d->mode,
                                       .attr = handover_attr_save(&d->attr)};
    assert(!deferred_is_committing(state_of(d)));
    caller_save_ids(record.mapped_uids, &d->caller.mapped_uids);
    caller_save_ids(record.mapped_gids, &d->caller.mapped_gids);
    handover_add(h, HANDOVER_DEFERRED, record);
    handover_add_data(h, d->caller.groups, d->caller.group_count * sizeof(uint32_t));
    handover_add_data(h, d->name, strlen(d->name));
}

void deferred_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->files.handles, of_mount)
        if (handle->deferred)
            save(handle->deferred, h);
}

static void restore(struct handle *handle, const struct handover_deferred *record, const char *data)
{
    size_t group_bytes = record->group_count * sizeof(uint32_t);
    const struct store_attr attr = handover_attr_restore(&record->attr);
    struct command_caller caller = {
        .uid = (uint32_t)record->uid,
        .gid = (uint32_t)record->gid,
        .group_count = (uint16_t)record->group_count,
        .groups = group_bytes ? memcpy(memory_alloc(group_bytes), data, group_bytes) : NULL,
        .capabilities = (uint32_t)record->capabilities};
    caller_restore_ids(&caller.mapped_uids, record->mapped_uids);
    caller_restore_ids(&caller.mapped_gids, record->mapped_gids);
    if (record->is_creation)
        deferred_creation(handle, record->parent, (int64_t)record->parent_ctime_ns,
                          data + group_bytes, (uint32_t)record->mode, &caller, &attr);
    else
        deferred_add(handle, &caller, TIMER_STRETCHED_1_S);
    struct deferred *d = handle->deferred;
    d->lease = record->lease;
    if (!record->follows_losses) /* their suspects are not handed over (fence/resend_rules.h) */
        d->loss_mark = 0;
    d->version = record->version;
    d->may_have_emptied = record->may_have_emptied;
    d->is_paged = true; /* perhaps */
    if (record->failed) {
        step(d, DEFERRED_ON_COMMIT);
        step(d, record->never_applied ? DEFERRED_ON_FAILURE : DEFERRED_ON_TIMEOUT);
    }
    if (record->failed && !record->unreported) {
        d->duty = record->failed_close ? DUTY_CLOSING : DUTY_REPORTED;
        timer_stop(&d->deadline);
    }
}

void deferred_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_deferred record;
    handover_for_each (cursor, h, HANDOVER_DEFERRED, record)
        restore(handle_find(m, record.handle), &record, cursor.data);
}
