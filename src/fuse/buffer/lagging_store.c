/* SPDX-License-Identifier: MIT */
/*
 * lagging_store.c - a writer whose own store fails or lags gives its volumes up.
 *
 * Such a writer sees neither a recall nor what has landed, and the leader still hears it. So it
 * accepts no more changes, and *pushes* each queue: it sends all batches at once, a RECALL, and a
 * REVOKE that names the last change. Unlike a RETURN, that ends the delegation only if the whole
 * queue has landed, and leaves the row. So a push loses nothing, whichever of its commands fail.
 *
 * The results are ignored. The queue stays until the store shows it (delegation.h), and is pushed
 * again after pauses that double. A push does not use the reserve of full disks.
 *
 * Copies of the waiting unlocks follow a push, and the store refuses one that has overtaken a
 * batch that is still awaited. After a push has timed out, only the delegation makes the next
 * holder wait for the queue. The callers still wait for the store, which alone tells of a loss.
 *
 * The store may not even show a delegation, or this daemon may have no session yet. So the node
 * also disclaims those without a queue (node/duties/delegation_disclaim.h).
 */
#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/number.h"
#include "base/report.h"
#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/delegation.h"
#include "fuse/request/buffering.h"

enum { LEAST_PAUSE_US = 2 * 1000 * 1000, MOST_PAUSE_US = 64 * 1000 * 1000 };

struct pushed {
    struct backend_change change;
    struct buffer *buffer;
    uint32_t *in_flight;
};

static void on_pushed(struct backend_change *change, int status, const struct store_result *result)
{
    (void)result;
    struct pushed *f = map_entry(change, struct pushed, change);
    struct buffer *b = f->buffer;
    b->lag.is_unsent |= f->in_flight == &b->lag.in_flight && status < 0 && status != -ETIMEDOUT;
    count_down(*f->in_flight);
    memory_free(f);
    mount_ran(b->mount);
}

static void send_blindly(struct buffer *b, struct buf *command, uint32_t *in_flight)
{
    struct pushed *f = memory_alloc(sizeof(*f));
    *f = (struct pushed){
        {.command = command, .ignores_outage = true, .done = on_pushed}, b, in_flight};
    ++*in_flight;
    b->mount->running++;
    b->mount->backend->change(b->mount->backend->ctx, &f->change);
}

static void push(struct buffer *b, struct delegation *d)
{
    struct command end = {.op = COMMAND_DELEGATE,
                          .mode = COMMAND_DELEGATE_RECALL,
                          .uid = d->volume,
                          .ticket = d->number,
                          .offset = d->queue.accepted};
    if (b->lag.pause_us == 0)
        report_warn("this node's store lags, so it sends its buffered changes of the volume with "
                    "id=%u in .raft/volumes at once, and gives up the delegation",
                    (unsigned)d->volume);
    list_for_each_entry (struct batch, batch, &d->queue.batches, link)
        send_blindly(b, batch_encode(batch, d->volume, d->number, 0), &b->lag.in_flight);
    send_blindly(b, command_encode(&end), &b->lag.in_flight);
    end.mode = COMMAND_DELEGATE_REVOKE;
    send_blindly(b, command_encode(&end), &b->lag.in_flight);
}

static void push_unlock(struct buffer *b, struct buffer_change *waiting)
{
    const struct buf *encoded = waiting->change.command;
    struct command c;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (waiting->sent_us >= b->lag.pushed_us ||
        !command_decode(&c, groups, encoded->data, encoded->bytes) ||
        (c.op != COMMAND_UNLOCK && c.op != COMMAND_CANCEL_WAIT))
        return;
    waiting->sent_us = clock_mono_us();
    c.flags |= COMMAND_FOLLOWS;
    send_blindly(b, command_encode(&c), &b->lag.unlocks);
}

/* A stop has to wait for each push, so it repeats none. */
static bool is_push_due(const struct buffer *b, uint64_t now_us)
{
    const struct mount *m = b->mount;
    const bool is_stopping = m->leaving || m->intake.is_stopping;
    return !b->lag.in_flight && now_us >= b->lag.pushed_us + b->lag.pause_us &&
           (!is_stopping || b->lag.pause_us == 0) && b->hold != BUFFER_HOLDS_ALL &&
           m->backend->session(m->backend->ctx);
}

uint64_t buffer_note_lag(struct mount *m, uint64_t committed, bool has_begun)
{
    debug_assert_thread("loop");
    struct buffer *b = m->buffer;
    const uint64_t now_us = clock_mono_us();
    if (!b->is_open || b->unsent.bytes) /* the ledger may have a queue */
        return 0;
    if (has_begun)
        b->lag.pause_us = 0;
    const bool is_due = is_push_due(b, now_us);
    uint64_t disclaimed = committed;
    b->lag.is_unsent &= !is_due;
    list_for_each_entry (struct delegation, d, &b->busy, in_use) {
        delegation_yield(d);
        if (d->queue.count == 0)
            continue;
        disclaimed = min_of(disclaimed, d->number - 1);
        if (is_due && d->state == DELEGATION_DRAINING)
            push(b, d);
    }
    if (is_due && b->queued_bytes) {
        b->lag.pushed_us = now_us;
        b->lag.pause_us = min_of(max_of(2 * b->lag.pause_us, LEAST_PAUSE_US), MOST_PAUSE_US);
    }
    if (b->queued_bytes && b->lag.pause_us && !b->lag.is_unsent)
        list_for_each_entry (struct buffer_change, waiting, &b->followers, change.link)
            push_unlock(b, waiting);
    raise_to(&b->lag.disclaimed, disclaimed);
    return disclaimed;
}
