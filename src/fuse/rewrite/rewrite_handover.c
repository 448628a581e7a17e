/* SPDX-License-Identifier: MIT */
/*
 * rewrite_handover.c - keeps rewrites across a restart in place.
 *
 * The leader may end a claim in the gap of a planned stop. So an idle rewrite is handed over as
 * displaced, but restores its value only if the file has been emptied since. If a snapshot may
 * have skipped that, its write is blind (rewrite_write.c), and fails if the file has changed.
 */
#include "base/number.h"
#include "fuse/rewrite/rewrite_parts.h"
#include "fuse/rewrite/stream.h"

/* An orphan's changes do not count for `changed_version`. */
static uint64_t last_version(const struct inode *inode)
{
    return max_of(inode->changed_version, inode->rewrite.emptied_version);
}

void rewrite_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->files->handles, of_mount) {
        const struct rewriter *w = &handle->rewrite.rewriter;
        const bool is_left = !rewrite_is_displaced(w->state) && rewrite_is_left_to_successor(m, w);
        const bool is_displaced = rewrite_is_displaced(w->state) || is_left;
        const uint64_t base_version = is_left ? last_version(handle->inode) : w->base_version;
        const bool has_skipped = !is_left && rewrite_has_skipped_changes(handle);
        const struct handover_rewrite record = {.handle = handle->id.key,
                                                .is_rewrite = rewrite_is_active(w->state),
                                                .written = w->written,
                                                .has_turn = rewrite_has_turn(w->state),
                                                .has_claim = rewrite_has_claim(w->state),
                                                .displaced = is_displaced,
                                                .may_be_intact =
                                                    is_left || rewrite_may_be_intact(handle),
                                                .base_version = base_version,
                                                .base_plain_changes = w->level8.base_plain_changes,
                                                .truncated_another = w->level8.has_other_value,
                                                .has_skipped = has_skipped,
                                                .is_in_doubt = w->level8.is_in_doubt,
                                                .store_decides = w->level8.store_decides,
                                                .shares = w->shares,
                                                .copy_lost = w->copy_lost,
                                                .thread = (uint32_t)w->thread,
                                                .files = w->files,
                                                .age_ms = w->age_ms,
                                                .guessed = w->guessed,
                                                .owes_close = handle->rewrite.owes_close};
        if (!handle_writes(handle) && !rewrite_is_active(w->state))
            continue;
        handover_add(h, HANDOVER_REWRITE, record);
        handover_add_data(h, w->copy, w->copy_bytes);
    }
}

static void restore_state(struct handle *handle, const struct handover_rewrite *record)
{
    enum rewrite_state *state = &handle->rewrite.rewriter.state;
    if (!record->is_rewrite)
        return;
    rewrite_step(state, REWRITE_ON_BEGIN);
    if (!record->has_turn)
        return;
    rewrite_take_turn(handle);
    if (record->displaced)
        rewrite_step(state, REWRITE_ON_DISPLACE);
    if (record->has_claim)
        rewrite_step(state, REWRITE_ON_CLAIM);
}

void rewrite_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_rewrite record;
    handover_for_each (cursor, h, HANDOVER_REWRITE, record) {
        struct handle *handle = handle_find(m, record.handle);
        struct rewriter *w = &handle->rewrite.rewriter;
        rewrite_add_to_copy(handle, &(struct command){.data = cursor.data,
                                                      .data_bytes = (uint32_t)cursor.data_bytes});
        w->written = record.written;
        w->guessed = record.guessed;
        w->may_be_intact = record.may_be_intact;
        stream_set_owes_close(handle, record.owes_close);
        restore_state(handle, &record);
        w->base_version = record.base_version;
        w->shares = record.shares;
        w->level8 =
            (struct level8_rewriter){.store_decides = record.store_decides,
                                     .base_plain_changes = (uint32_t)record.base_plain_changes,
                                     .is_in_doubt = record.is_in_doubt,
                                     .has_other_value = record.truncated_another};
        if (record.has_skipped)
            rewrite_skip_changes(handle);
        w->copy_lost = w->copy_lost || record.copy_lost;
        w->thread = (pid_t)record.thread;
        w->files = record.files;
        w->age_ms = (uint32_t)record.age_ms;
    }
}

void rewrite_restore_handle(struct handle *handle, const struct handover_handle *record)
{
    handle->rewrite.closed_by_opener = record->flushed;
}

void rewrite_save_inode(const struct inode *inode, struct handover_inode *record)
{
    record->emptied_version = inode->rewrite.emptied_version;
    record->overtaking_version = inode->rewrite.overtaking_version + 1;
    record->claimed = inode->rewrite.claimed;
    record->marked = inode->rewrite.marked;
    record->orphan_marked = inode->rewrite.orphan_marked;
    record->rewritten_version = inode->rewrite.rewritten_version;
    record->whole_version = inode->rewrite.whole_version;
    record->plain_changes = inode->rewrite.level8.plain_changes;
    record->truncated_version = inode->rewrite.level8.truncated_version;
}

void rewrite_restore_inode(struct inode *inode, const struct handover_inode *record)
{
    inode->rewrite.emptied_version = record->emptied_version;
    inode->rewrite.overtaking_version =
        record->overtaking_version ? record->overtaking_version - 1 : record->emptied_version;
    inode->rewrite.claimed = record->claimed;
    inode->rewrite.marked = record->marked;
    inode->rewrite.orphan_marked = record->orphan_marked;
    inode->rewrite.rewritten_version = record->rewritten_version;
    inode->rewrite.whole_version = record->whole_version;
    inode->rewrite.level8.plain_changes = (uint32_t)record->plain_changes;
    inode->rewrite.level8.truncated_version = record->truncated_version;
}
