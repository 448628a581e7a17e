/* SPDX-License-Identifier: MIT */
/*
 * deferred_write.c - a WRITE of a file with deferred changes.
 *
 * It *carries* its own handle's change in its command. Those of other handles are committed first,
 * unless it empties the file itself, and so overtakes them.
 */
#include <errno.h>

#include "fuse/rewrite/deferred_change.h"
#include "fuse/rewrite/level8.h"
#include "fuse/rewrite/rewrite.h"

static void carry(struct deferred *d, struct command *command)
{
    deferred_begin_commit(d);
    command->flags |= COMMAND_TRUNCATE;
    deferred_limit(d, command);
}

bool deferred_hold_write(struct request *r, const struct command *command,
                         struct deferred_write *write)
{
    struct handle *handle = r->handle;
    struct deferred *own = handle->rewrite.deferred;
    if (own && !deferred_is_waiting(state_of(own))) { /* the write may fail before it carries it */
        write->took_duty |= own->duty == DUTY_OWED;
        own->duty = DUTY_REPORTED;
    }
    if (own && (deferred_is_in_doubt(state_of(own)) || own->creation)) {
        deferred_park_and_commit(own, r, &own->needing);
        return true;
    }
    if (own && deferred_is_committing(state_of(own))) {
        deferred_park(own, r, &own->held); /* if that fails, the write carries it */
        return true;
    }
    if (own && deferred_is_overtaken(own))
        deferred_drop(own);
    bool empties = handle->rewrite.deferred || rewrite_write_empties(handle, command);
    for (struct deferred *d = handle->inode->rewrite.pending; d; d = d->next)
        if (d->handle != handle && !empties && deferred_hold_change(d, r))
            return true;
    return false;
}

void deferred_note_paged(const struct inode *inode)
{
    for (struct deferred *d = inode->rewrite.pending; d; d = d->next)
        d->is_paged = true;
}

bool deferred_hold_writeback(struct request *r)
{
    for (struct deferred *d = r->handle->inode->rewrite.pending; d; d = d->next)
        if (d->is_paged && deferred_hold_change(d, r))
            return true;
    return false;
}

void deferred_begin_write(struct request *r, struct command *command, struct deferred_write *write)
{
    struct handle *handle = r->handle;
    *write = (struct deferred_write){.carries = handle->rewrite.deferred != NULL,
                                     .took_duty = write->took_duty};
    if (handle->rewrite.deferred)
        carry(handle->rewrite.deferred, command);
    rewrite_write(r, command);
    write->claims = command->claim != 0;
    if (command->flags & COMMAND_TRUNCATE) {
        write->emptied = inode_get(handle->mount, handle->inode->link.key);
        write->emptied->rewrite.emptying++;
    }
}

static void end_emptying(struct inode *inode, struct handle *handle, int status,
                         const struct store_result *result)
{
    level8_note_outcome(handle, status);
    if (status == 0)
        deferred_overtake_others(handle, result->attr.version);
    if (--inode->rewrite.emptying == 0)
        waiters_resume(&inode->rewrite.behind_emptying, 0);
    inode_put(inode);
}

/* A write whose claim was queued carries it again later. EFBIG says nothing about the open. */
static void end_carrying(struct deferred *d, bool took_duty, int status)
{
    if (d->duty == DUTY_OWED || (took_duty && d->duty == DUTY_REPORTED))
        d->duty = status == -EFBIG ? DUTY_OWED : DUTY_REPORTED;
    deferred_finish_commit(d, d->duty == DUTY_OWED ? DEFERRED_ON_WAIT : event_of(status), 0);
}

/* The last two steps resume requests, which must find the rewrite up to date. */
bool deferred_end_write(struct handle *handle, struct deferred_write *write, int status,
                        const struct store_result *result)
{
    if (write->carries && status == STORE_CHANGED)
        write->is_stale = !deferred_yield(handle->rewrite.deferred);
    const bool again = rewrite_written(handle, write->claims, status, result);
    if (write->emptied)
        end_emptying(write->emptied, handle, status, result);
    if (write->carries)
        end_carrying(handle->rewrite.deferred, write->took_duty, status);
    return again;
}
