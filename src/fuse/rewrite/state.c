/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/state.h"

#include <assert.h>

static void check_rewriter(const struct rewriter *w)
{
    bool has_turn = rewrite_has_turn(w->state);
    assert(list_is_linked(&w->of_inode) == has_turn);
    assert(list_is_linked(&w->of_mount) == has_turn);
    assert(timer_runs(&w->tick) == has_turn);
    assert(!w->claiming || has_turn);
    assert(w->state != REWRITE_ENDING || w->claiming);
    assert(!rewrite_is_displaced(w->state) || w->written);
    assert(w->copy_bytes <= w->copy_capacity && w->copy_bytes <= STORE_VALUE_BYTES);
    assert(!w->copy || rewrite_is_active(w->state));
}

void rewrite_check(const struct handle_rewrite *handle, const struct inode_rewrite *inode)
{
    check_rewriter(&handle->rewriter);
    assert((handle->deferred != nullptr) == (handle->deferred_state != DEFERRED_NONE));
    assert(!handle->deferred || inode->pending);
    assert(!rewrite_has_claim(handle->rewriter.state) || inode->claimed);
    assert(!inode->marked || inode->claimed);
}

void rewrite_init_inode(struct inode_rewrite *inode)
{
    list_init(&inode->behind_emptying);
    list_init(&inode->rewriters);
    list_init(&inode->openers);
    list_init(&inode->claims);
    list_init(&inode->readers);
}

bool rewrite_is_unused(const struct inode_rewrite *inode)
{
    return !inode->pending && !inode->ending && list_is_empty(&inode->rewriters) &&
           list_is_empty(&inode->openers) && list_is_empty(&inode->claims) && !inode->reader_count;
}

/* Whether it is that emptying, or an earlier one of the same queue. Their stamps only grow. */
static bool is_needless(struct inode_rewrite *inode, const struct store_change *change)
{
    int64_t until_ns = inode->needless_emptying_ns;
    if (!change->local || !until_ns)
        return false;
    const bool is_covered = change->attr.ctime_ns <= until_ns;
    if (change->attr.ctime_ns >= until_ns)
        atomic_compare_exchange_strong(&inode->needless_emptying_ns, &until_ns, 0);
    return is_covered;
}

void rewrite_note_emptied(struct inode_rewrite *inode, uint64_t version, bool is_swap)
{
    inode->emptied_version = version;
    if (!is_swap)
        inode->overtaking_version = version;
}

void rewrite_note_change(struct inode_rewrite *inode, const struct store_change *change)
{
    const bool is_own = change->local && !change->buffered;
    if (change->attr.ino && is_own)
        inode->written_version = change->attr.version;
    if (change->emptied && !is_needless(inode, change))
        rewrite_note_emptied(inode, change->emptied, change->is_swap);
    if (change->emptied && is_own)
        inode->level8.truncated_version = change->emptied;
}
