/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/level8.h"

#include <errno.h>

#include "base/clock.h"
#include "base/number.h"
#include "formats/level.h"
#include "fuse/rewrite/rewrite_parts.h"

/* ---- Events ---- */

void level8_note_base(struct handle *handle)
{
    const struct backend *backend = handle->mount->backend;
    const uint32_t level =
        backend->level ? backend->level(backend->ctx) : store_level(backend->store);
    struct level8_rewriter *old = &handle->rewrite.rewriter.level8;
    old->store_decides = level >= LEVEL_LATE_TRUNCATIONS;
    old->base_plain_changes = handle->inode->rewrite.level8.plain_changes;
    old->base_us = old->store_decides ? 0 : clock_mono_us();
    old->is_in_doubt = false;
}

void level8_note_outcome(struct handle *handle, int status)
{
    if (status == 0)
        handle->inode->rewrite.level8.truncated_version = 0;
    else if (status == -ETIMEDOUT || status == -EINTR)
        handle->rewrite.rewriter.level8.is_in_doubt = true;
}

void level8_note_emptied(struct handle *handle)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    w->level8.has_other_value = false;
    list_for_each_entry (struct handle, h, &handle->inode->rewrite.rewriters,
                         rewrite.rewriter.of_inode)
        w->level8.has_other_value |= h != handle && h->rewrite.rewriter.written &&
                                     h->rewrite.rewriter.writing &&
                                     !rewrite_is_same_writer(&h->rewrite.rewriter, w);
}

void level8_note_plain_change(struct inode *inode)
{
    inode->rewrite.level8.plain_changes++;
    if (inode->rewrite.level8
            .has_idle_rewrite) { /* which replaces nothing now, also after a crash */
        inode->rewrite.level8.has_idle_rewrite = false;
        list_for_each_entry (struct handle, h, &inode->handles, of_inode)
            handle_record(h);
    }
}

void level8_note_write(struct handle *handle, const struct command *command)
{
    handle->rewrite.rewriter.level8.expects_empty =
        command->offset == 0 && !(command->flags & COMMAND_TRUNCATE);
}

void level8_note_displaced_write(const struct handle *handle)
{
    list_for_each_entry (struct handle, h, &handle->inode->handles, of_inode)
        h->rewrite.rewriter.level8.has_other_value |= h != handle;
}

/* ---- Questions ---- */

bool level8_applies(const struct handle *handle)
{
    return !handle->rewrite.rewriter.level8.store_decides;
}

/* Its truncation was meant to go with its first write, and still does unless others have written.
 */
static bool was_deferred(const struct handle *handle)
{
    return (handle->flags & (O_ACCMODE | O_TRUNC)) == (O_WRONLY | O_TRUNC);
}

/* The version at which the handle has last emptied the file, also by a command that timed out. */
static uint64_t own_version(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewrite.rewriter;
    return max_of(w->base_version,
                  w->level8.is_in_doubt ? handle->inode->rewrite.level8.truncated_version : 0);
}

static bool meets_other_value(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewrite.rewriter;
    const uint64_t version = own_version(handle);
    return handle_may_replace(handle) &&
           ((w->level8.has_other_value && version == w->base_version) ||
            handle->inode->rewrite.emptied_version > version);
}

/*
 * A blind write is sent only if the file is empty or removed. Another rewrite may have emptied it
 * unseen, and would write into this value unless it sees it replace its own.
 */
bool level8_spares_content(const struct handle *handle)
{
    const bool unchanged = handle->inode->changed_version <= own_version(handle);
    return level8_applies(handle) && !meets_other_value(handle) &&
           !(was_deferred(handle) && unchanged) && !rewrite_is_blind(handle, 0);
}

bool level8_is_blind(const struct handle *handle, uint64_t offset)
{
    if (!level8_applies(handle))
        return false;
    if (handle->rewrite.deferred)
        return offset > 0 && was_deferred(handle);
    return offset == 0 && handle_may_replace(handle) && !meets_other_value(handle);
}

/*
 * A range must not carry a truncation that another node has overtaken. A value saves the wait. A
 * late first write must not be in flight when it turns blind.
 */
bool level8_needs_barrier(const struct handle *handle, uint64_t offset)
{
    const struct level8_rewriter *old = &handle->rewrite.rewriter.level8;
    if (!level8_applies(handle))
        return false;
    if (was_deferred(handle))
        return handle->rewrite.deferred ? offset > 0 : handle_may_replace(handle);
    return !handle->rewrite.deferred && offset == 0 && handle_may_replace(handle) &&
           (old->is_in_doubt || rewrite_has_skipped_changes(handle) ||
            clock_mono_us() >= old->base_us + IDLE_MS * UINT64_C(1000));
}

/* What a snapshot brings meanwhile counts as a value, since an error would leave the mixture. */
bool level8_has_mixed(const struct handle *handle, int status, const struct store_result *result)
{
    const struct rewriter *w = &handle->rewrite.rewriter;
    const bool has_tail = status == 0 && result->attr.size_bytes > w->copy_bytes &&
                          handle_may_replace(handle) && rewrite_has_skipped_changes(handle);
    return level8_applies(handle) && w->level8.expects_empty &&
           (meets_other_value(handle) || has_tail);
}
