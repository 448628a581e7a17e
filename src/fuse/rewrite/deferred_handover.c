/* SPDX-License-Identifier: MIT */
/*
 * deferred_handover.c - keeps deferred truncations pending across a restart in place.
 *
 * 0.9.0 also hands over creations. Such a one is committed at once, alone, and the requests for its
 * file wait. It is sent at most once. If the file is missing after that, or another node has taken
 * the name, the descriptor gives ESTALE.
 */
#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/rewrite/deferred_change.h"

struct deferred_creation {
    uint64_t parent;
    uint32_t mode;
    bool is_sent;
    char name[];
};

struct command deferred_creation_command(struct deferred *d)
{
    struct deferred_creation *creation = d->creation;
    if (creation->is_sent)
        return deferred_probe_command(d);
    creation->is_sent = true;
    return (struct command){.op = COMMAND_CREATE,
                            .flags = COMMAND_EXCLUSIVE,
                            .caller = d->caller,
                            .parent = creation->parent,
                            .name = creation->name,
                            .name_bytes = (uint8_t)strlen(creation->name),
                            .ino = handle_ino(d->handle),
                            .mode = creation->mode};
}

static void restore_creation(struct deferred *d, const struct handover_deferred *record,
                             const char *name)
{
    const size_t name_bytes = strlen(name) + 1;
    d->creation = memory_alloc(sizeof(*d->creation) + name_bytes);
    *d->creation = (struct deferred_creation){.parent = record->parent,
                                              .mode = (uint32_t)record->mode,
                                              .is_sent = record->failed && !record->never_applied};
    memcpy(d->creation->name, name, name_bytes);
}

static void save(const struct deferred *d, struct handover *h)
{
    const struct mount *m = d->handle->mount;
    const struct deferred_creation *creation = d->creation;
    struct handover_deferred record = {
        .handle = d->handle->id.key,
        .failed = deferred_has_failed(state_of(d)),
        .unreported = deferred_has_failed(state_of(d)) && d->duty == DUTY_OWED,
        .never_applied = state_of(d) == DEFERRED_FAILED && !(creation && creation->is_sent),
        .failed_close = d->duty == DUTY_CLOSING,
        .found_empty = d->found_empty,
        .meets_value = d->meets_value,
        .lease = d->lease,
        .follows_losses = d->loss_mark == m->hooks->loss_mark(m),
        .version = d->version,
        .uid = d->caller.uid,
        .gid = d->caller.gid,
        .group_count = d->caller.group_count,
        .capabilities = d->caller.capabilities,
        .is_creation = creation != nullptr,
        .parent = creation ? creation->parent : 0,
        .mode = creation ? creation->mode : 0,
        .attr.ino = handle_ino(d->handle)};
    assert(!deferred_is_committing(state_of(d)));
    caller_save_ids(record.mapped_uids, &d->caller.mapped_uids);
    caller_save_ids(record.mapped_gids, &d->caller.mapped_gids);
    handover_add(h, HANDOVER_DEFERRED, record);
    handover_add_data(h, d->caller.groups, d->caller.group_count * sizeof(uint32_t));
    if (creation)
        handover_add_data(h, creation->name, strlen(creation->name));
}

void deferred_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->files->handles, of_mount)
        if (handle->rewrite.deferred)
            save(handle->rewrite.deferred, h);
}

static void restore(struct handle *handle, const struct handover_deferred *record, const char *data)
{
    size_t group_bytes = record->group_count * sizeof(uint32_t);
    struct command_caller caller = {
        .uid = (uint32_t)record->uid,
        .gid = (uint32_t)record->gid,
        .group_count = (uint16_t)record->group_count,
        .groups = group_bytes ? memcpy(memory_alloc(group_bytes), data, group_bytes) : NULL,
        .capabilities = (uint32_t)record->capabilities};
    caller_restore_ids(&caller.mapped_uids, record->mapped_uids);
    caller_restore_ids(&caller.mapped_gids, record->mapped_gids);
    struct deferred *d =
        deferred_add(handle, &caller, record->is_creation ? TIMER_NOW : TIMER_STRETCHED_1_S);
    if (record->is_creation)
        restore_creation(d, record, data + group_bytes);
    d->lease = record->lease;
    if (!record->follows_losses) /* their suspects are not handed over (fence/resend_rules.h) */
        d->loss_mark = 0;
    d->version = record->version;
    d->found_empty = record->found_empty;
    d->meets_value = record->meets_value;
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
