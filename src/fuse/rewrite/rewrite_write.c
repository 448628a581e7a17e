/* SPDX-License-Identifier: MIT */
/*
 * rewrite_write.c - what a rewrite's write sends, and whether it is made again.
 *
 * Two rules keep values from mixing where turns cannot:
 *
 * - *Replacing.* A rewrite may have emptied the file and lost its turn, and another may have put a
 * value there. So its first write at offset 0 empties the file again.
 * - *Restoring.* The next write of a displaced rewrite (rewrite_claim.c) empties the file, and
 * sends all that the rewrite has written. So the file always holds the start of one value, and the
 * last writer's value stays.
 *
 * The store refuses both if the file has parts (store/apply/late_truncation.h). The rewrite then
 * *shares* the file, and writes as on a local disk. Below that feature level, level8.h decides.
 */
#include <errno.h>

#include "fuse/rewrite/rewrite_parts.h"

/* ---- Emptying ---- */

void rewrite_note_base(struct handle *handle, uint64_t version)
{
    handle->rewrite.rewriter.base_version = version;
    handle->rewrite.rewriter.base_tree_replacements = handle->mount->files->tree_replacements;
    handle->rewrite.rewriter.shares = handle->rewrite.rewriter.copy_lost = false;
    level8_note_base(handle);
}

void rewrite_skip_changes(struct handle *handle)
{
    handle->rewrite.rewriter.base_tree_replacements = handle->mount->files->tree_replacements - 1;
}

bool rewrite_has_skipped_changes(const struct handle *handle)
{
    return handle->rewrite.rewriter.base_tree_replacements !=
           handle->mount->files->tree_replacements;
}

/* A replayed or buffered result has another change's version, and the last one's is outdated. */
static void note_version(struct handle *handle, const struct store_result *result)
{
    if (rewrite_has_turn(handle->rewrite.rewriter.state))
        handle->inode->rewrite.rewritten_version = result->replayed ? 0 : result->attr.version;
}

void rewrite_empty(struct handle *handle, struct command *command)
{
    if (rewrite_is_active(handle->rewrite.rewriter.state))
        rewrite_claim(handle, command, true);
}

void rewrite_emptied(struct handle *handle, bool claimed, int status,
                     const struct store_result *result)
{
    level8_note_outcome(handle, status);
    if (status == 0 && result) {
        rewrite_note_base(handle, result->attr.version);
        level8_note_emptied(handle);
        if (result->attr.size_bytes > 0) /* a replayed result shows the file as it is now */
            rewrite_skip_changes(handle);
        note_version(handle, result);
    }
    if (claimed)
        rewrite_note_claimed(handle, status, result);
    handle_check(handle);
}

/* ---- Writing ---- */

static void share(struct handle *handle)
{
    handle->rewrite.rewriter.shares = handle->rewrite.rewriter.copy_lost = true;
    handle_record(handle);
}

void rewrite_note_plain_change(struct mount *m, uint64_t ino, struct handle *handle)
{
    struct inode *inode = inode_find(m, ino);
    if (inode) {
        inode->rewrite.rewritten_version = 0;
        level8_note_plain_change(inode);
    }
    if (handle)
        share(handle);
}

bool rewrite_may_be_intact(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewrite.rewriter;
    return w->may_be_intact && rewrite_is_active(w->state) &&
           handle->inode->rewrite.emptied_version <= w->base_version;
}

bool rewrite_is_blind(const struct handle *handle, uint64_t offset)
{
    return rewrite_has_skipped_changes(handle) && !handle->inode->orphan &&
           (rewrite_may_be_intact(handle) || level8_is_blind(handle, offset));
}

int rewrite_judge_content(struct handle *handle, const struct store_attr *attr,
                          uint32_t tree_replacements)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    const bool has_base_content = handle->rewrite.deferred || w->written || attr->size_bytes == 0;
    if (attr->nlink == 0)
        return 0;
    if (attr->version != w->base_version || !has_base_content)
        return attr->size_bytes > 0 || w->written ? -ESTALE : 0;
    w->base_tree_replacements = tree_replacements; /* nothing was hidden */
    return 0;
}

/* The first write after a planned stop must not be in flight when it turns blind. */
bool rewrite_needs_barrier(const struct handle *handle, uint64_t offset)
{
    return !handle->inode->orphan &&
           (rewrite_may_be_intact(handle) || level8_needs_barrier(handle, offset));
}

bool rewrite_write_empties(const struct handle *handle, const struct command *command)
{
    return command->op == COMMAND_WRITE && command->offset == 0 &&
           !(command->flags & COMMAND_APPEND) && handle_may_replace(handle) &&
           !level8_spares_content(handle);
}

static uint16_t late_truncation_flags(const struct handle *handle)
{
    return COMMAND_TRUNCATE | (level8_applies(handle) ? 0 : COMMAND_LATE);
}

void rewrite_write(struct request *r, struct command *command)
{
    struct handle *handle = r->handle;
    struct rewriter *w = &handle->rewrite.rewriter;
    if (command->flags & COMMAND_APPEND)
        rewrite_end(handle); /* fcntl(2) has set O_APPEND */
    if (!rewrite_is_active(w->state)) {
        rewrite_note_plain_change(r->mount, handle_ino(handle), NULL);
        return;
    }
    if (rewrite_write_empties(handle, command))
        command->flags |= late_truncation_flags(handle);
    if (!w->written && command->offset > 0) /* a range, which starts no value */
        rewrite_note_plain_change(r->mount, handle_ino(handle), NULL);
    else if (!w->written || !w->copy_lost || rewrite_is_displaced(w->state))
        command->flags |= COMMAND_OF_VALUE;
    w->thread = r->caller;
    w->files = r->fi.lock_owner;
    w->writing = true;
    handle->inode->rewrite.written_version = 0;
    level8_note_write(handle, command);
    if (!w->written) {
        w->copy_bytes = 0;
        w->copy_lost = w->copy_lost && !(command->flags & COMMAND_TRUNCATE);
    }
    rewrite_add_to_copy(handle, command);
    if (rewrite_is_displaced(w->state)) /* holding an open might stall a value half way */
        handle->inode->rewrite.chained_us = 0;
    w->may_be_intact = rewrite_may_be_intact(handle);
    if (rewrite_is_displaced(w->state) && !w->may_be_intact)
        level8_note_displaced_write(handle);
    if (rewrite_is_displaced(w->state) && !w->copy_lost && !w->may_be_intact) {
        command->flags |= late_truncation_flags(handle);
        command->offset = 0;
        command->data = w->copy;
        command->data_bytes = (uint32_t)w->copy_bytes;
    }
    if (!w->written || w->state != REWRITE_CLAIMED)
        rewrite_claim(handle, command, command->flags & COMMAND_TRUNCATE);
}

/* Then the write has had its effect. Making it again would undo the other value. */
static bool is_replaced_since_write(const struct inode *inode)
{
    return inode->rewrite.written_version &&
           inode->rewrite.emptied_version > inode->rewrite.written_version;
}

bool rewrite_written(struct handle *handle, bool claimed, int status,
                     const struct store_result *result)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    /*
     * Another value may have landed while it was in flight: a sharer's, or after the leader has
     * ended the claim. The mark still hides the mixture, and restoring removes it.
     */
    bool mixed =
        claimed ? level8_has_mixed(handle, status, result) : rewrite_is_displaced(w->state);
    if (w->may_be_intact)
        mixed = mixed || !rewrite_may_be_intact(handle) || rewrite_has_skipped_changes(handle);
    const bool restores = status == 0 && mixed && !w->copy_lost;
    const bool again = restores && !is_replaced_since_write(handle->inode);
    w->writing = false;
    if (status == 0)
        note_version(handle, result);
    if (claimed)
        rewrite_note_claimed(handle, status, result);
    if (status == 0) {
        w->written = true;
        w->may_be_intact = false;
        rewrite_step(&w->state,
                     restores && rewrite_is_active(w->state) ? REWRITE_ON_MIX : REWRITE_ON_INTACT);
        w->idle_ms = 0;
    } else if (status == STORE_CHANGED && !handle->rewrite.deferred) {
        share(handle);
    } else if (status != REWRITES_QUEUED && w->written) {
        w->copy_lost = true;
    }
    if (status == 0 && (!rewrite_has_turn(w->state) || result->attr.size_bytes > STORE_VALUE_BYTES))
        rewrite_end(handle);
    if (!again)
        rewrite_end_unused_claim(handle->inode);
    handle_check(handle);
    return again && rewrite_is_active(w->state);
}
