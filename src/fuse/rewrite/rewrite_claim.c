/* SPDX-License-Identifier: MIT */
/*
 * rewrite_claim.c - the cluster's turn: a command's claim, its result, and the wait in the queue.
 *
 * A rewrite that cannot wait shares this node's turn: one that starts with ftruncate, with a late
 * first write, or in a process that holds the running one. Its truncation and its first write
 * *displace* the others, which then restore their values (rewrite_write.c).
 */
#include <assert.h>
#include <errno.h>

#include "base/memory.h"
#include "fuse/rewrite/rewrite_parts.h"
#include "fuse/rewrite/stream.h"
#include "fuse/rewrite/waiting_readers.h"

/* The store has ended a rewrite: on its way to the loop. */
struct news {
    struct inbox_item item;
    struct mount *mount;
    struct store_rewrite_end end;
};

void rewrite_claim(struct handle *handle, struct command *command, bool displaces)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    if (!rewrite_has_turn(w->state))
        rewrite_take_turn(handle);
    w->claiming++;
    w->turns = handle->inode->rewrite.turns;
    w->displaces = displaces;
    command->claim = ++handle->mount->counters.claim;
}

void rewrite_reserve(struct handle *handle, struct command *command)
{
    rewrite_claim(handle, command, false);
}

void rewrite_reserved(struct handle *handle)
{
    handle->rewrite.rewriter.claiming--;
    handle->inode->rewrite.claimed = true;
    rewrite_step(&handle->rewrite.rewriter.state, REWRITE_ON_CLAIM);
}

bool rewrite_is_same_writer(const struct rewriter *a, const struct rewriter *b)
{
    return a->thread == b->thread && (a->thread || a->files == b->files);
}

/* One thread with two descriptors does not race itself: it gets what a local disk would give. */
static void displace_others(struct handle *handle)
{
    list_for_each_entry (struct handle, h, &handle->inode->rewrite.rewriters,
                         rewrite.rewriter.of_inode) {
        struct rewriter *w = &h->rewrite.rewriter;
        if (h != handle && !w->written)
            rewrite_step(&w->state, REWRITE_ON_SUPERSEDE);
        else if (rewrite_is_same_writer(w, &handle->rewrite.rewriter))
            rewrite_step(&w->state, REWRITE_ON_INTACT);
        else
            rewrite_step(&w->state, REWRITE_ON_DISPLACE);
    }
}

/*
 * The file may have been emptied, so their next writes would leave a hole. Or it may still hold the
 * start of a value, which that one's claim must go on hiding.
 */
static void displace_in_doubt(const struct handle *handle)
{
    list_for_each_entry (struct handle, h, &handle->inode->rewrite.rewriters,
                         rewrite.rewriter.of_inode) {
        struct rewriter *w = &h->rewrite.rewriter;
        if (w->written && !rewrite_is_same_writer(w, &handle->rewrite.rewriter))
            rewrite_step(&w->state,
                         rewrite_has_claim(w->state) ? REWRITE_ON_MIX : REWRITE_ON_DISPLACE);
    }
}

void rewrite_note_claimed(struct handle *handle, int status, const struct store_result *result)
{
    struct inode *inode = handle->inode;
    struct rewriter *w = &handle->rewrite.rewriter;
    bool granted = status == 0 && result;
    const bool is_in_doubt = status == -ETIMEDOUT || status == -EINTR;
    assert(w->claiming && rewrite_has_turn(w->state));
    w->claiming--;
    if (granted || status == REWRITES_QUEUED || is_in_doubt) {
        inode->rewrite.claimed = true;
        stream_set_owes_close(handle, true);
        rewrite_step(&w->state, REWRITE_ON_CLAIM);
    }
    if (granted && w->displaces)
        displace_others(handle);
    else if (is_in_doubt && w->displaces)
        displace_in_doubt(handle);
    if (granted && !w->written)
        rewrite_take_turn(handle); /* its time starts afresh */
    if (granted || status == REWRITES_QUEUED)
        inode->rewrite.marked = granted;
    if (w->state == REWRITE_ENDING && !w->claiming)
        rewrite_give_up_turn(handle);
    rewrite_end_unused_claim(inode);
    waiting_readers_wake(inode); /* some may have its descriptor */
}

void rewrite_await_turn(struct handle *handle, struct waiter *waiter)
{
    struct inode *inode = handle->inode;
    waiters_add(&inode->rewrite.claims, waiter);
    waiter_poll(waiter, handle->mount->timers, TIMER_250_MS);
    if (inode->rewrite.turns !=
        handle->rewrite.rewriter.turns) /* announced before the result came */
        waiter_resume(waiter, 0);
}

static void on_news(struct inbox_item *item)
{
    struct news *news = (struct news *)item;
    struct mount *m = news->mount;
    const struct store_rewrite_end *end = &news->end;
    if (inode_find(m, end->attr.ino)) {
        struct inode *inode = inode_get(m, end->attr.ino);
        inode->rewrite.progress++;
        waiting_readers_note_end(inode, end);
        if (end->removed || end->next_session == m->backend->session(m->backend->ctx)) {
            inode->rewrite.turns++;
            waiters_resume(&inode->rewrite.claims, 0);
        }
        inode_put(inode);
    }
    buf_unref(end->value);
    memory_free(news);
}

void rewrite_note_store_end(struct mount *m, const struct store_rewrite_end *end)
{
    if (!end->next_session && !end->removed && !waiting_readers_exist(m, end->attr.ino))
        return;
    struct news *news = memory_alloc(sizeof(*news));
    *news = (struct news){.item.deliver = on_news, .mount = m, .end = *end};
    buf_ref(end->value);
    inbox_put(m->inbox, &news->item);
}
