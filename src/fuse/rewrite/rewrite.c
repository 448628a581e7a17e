/* SPDX-License-Identifier: MIT */
/*
 * rewrite.c - this node's turn, and when a rewrite ends.
 *
 * A rewrite ends with its last close. It ends early at fsync, at a lock call and beyond
 * STORE_VALUE_BYTES, and *by time*: when its writer has been idle for IDLE_MS, or after
 * REWRITE_LONGEST_MS. The handle is an ordinary stream from then on, unless it has not written yet:
 * then it only loses its turn, and takes it again with its first write. One whose truncation was
 * committed on a guess has GUESSED_IDLE_MS for that write, about as long as its truncation would
 * have stayed deferred.
 *
 * A thread may open the file for its next value before it closes the last one. Those rewrites would
 * overlap for ever, and with them the mark and the turn. So if the earlier one has written, it
 * loses both at that open, and claims again if it writes more. Otherwise they share the turn, and
 * its close passes that to an OPEN that waits.
 *
 * Another thread's open proves nothing about the earlier value, so the two share the turn. Its
 * truncation is deferred in every mode, and a close that comes first ends the mark on a whole
 * value. If instead each value is displaced before its close, the rewrites form a *chain* that
 * shows none. After CHAIN_MS of that, the process's next open waits until the running rewrite has
 * ended.
 */
#include "fuse/rewrite/rewrite.h"

#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "formats/deadlines.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/rewrite/layer.h"
#include "fuse/rewrite/rewrite_ending.h"
#include "fuse/rewrite/rewrite_parts.h"
#include "fuse/rewrite/stream.h"
#include "fuse/rewrite/waiting_readers.h"

/* Time is counted in ticks, so that a daemon that was stopped or starved blames no writer. */
enum { TICK_MS = 50, GUESSED_IDLE_MS = 1000, CHAIN_MS = 1000 };

bool rewrite_by_flags(int flags, bool created)
{
    bool exclusive = created && (flags & O_EXCL) && (flags & O_ACCMODE) == O_WRONLY;
    return !(flags & O_APPEND) && ((flags & O_TRUNC) || exclusive);
}

/* ---- This node's turn ---- */

static void on_tick(struct timer *timer);

void rewrite_take_turn(struct handle *handle)
{
    struct mount *m = handle->mount;
    struct rewriter *w = &handle->rewrite.rewriter;
    w->idle_ms = w->age_ms = w->leaderless_ms = 0;
    if (rewrite_has_turn(w->state))
        return;
    rewrite_step(&w->state, REWRITE_ON_TURN);
    list_push_front(&handle->inode->rewrite.rewriters, &handle->rewrite.rewriter.of_inode);
    list_push_front(&m->rewrites->rewriters, &handle->rewrite.rewriter.of_mount);
    w->tick.expired = on_tick;
    timer_start(m->timers, &w->tick, TIMER_50_MS);
    handle_record(handle);
}

/*
 * The claim ends when no value is being written under it. With AIO that includes a write that was
 * displaced in flight: it lands on another value, and the mark must hide that until it is restored.
 */
void rewrite_end_unused_claim(struct inode *inode)
{
    list_for_each_entry (struct handle, h, &inode->rewrite.rewriters, rewrite.rewriter.of_inode)
        if (rewrite_has_claim(h->rewrite.rewriter.state) || h->rewrite.rewriter.claiming ||
            h->rewrite.rewriter.writing)
            return;
    if (inode->rewrite.orphan_marked)
        store_orphan_mark(inode->mount->store, inode->link.key, false);
    inode->rewrite.orphan_marked = false;
    if (!inode->rewrite.claimed)
        return;
    inode->rewrite.claimed = inode->rewrite.marked = false;
    inode->rewrite.chained_us = 0;
    inode->rewrite.whole_version = inode->rewrite.rewritten_version;
    rewrite_ending_begin(inode);
    waiting_readers_wake(inode);
}

static void pass_turn(struct inode *inode)
{
    struct waiter *next = waiters_first(&inode->rewrite.openers);
    inode->rewrite.progress++;
    if (inode->mount->leaving) {
        waiters_resume(&inode->rewrite.openers, 0);
    } else if (next && list_is_empty(&inode->rewrite.rewriters)) {
        rewrite_begin(map_entry(next, struct request, waiter)->handle);
        waiter_resume(next, 0);
    }
}

void rewrite_give_up_turn(struct handle *handle)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    if (!rewrite_has_turn(w->state))
        return;
    assert(!w->claiming);
    rewrite_step(&w->state, REWRITE_ON_TURN_LOST);
    list_remove(&handle->rewrite.rewriter.of_inode);
    list_remove(&handle->rewrite.rewriter.of_mount);
    timer_stop(&w->tick);
    handle_record(handle);
    rewrite_end_unused_claim(handle->inode);
    pass_turn(handle->inode);
}

static bool is_at_rest(const struct rewriter *w)
{
    return !w->claiming && !w->writing;
}

/* Whether the thread wrote the value, or opened the file for a writer that has since exited. */
static bool is_author(const struct handle *handle, pid_t thread)
{
    const pid_t writer = handle->rewrite.rewriter.thread;
    return thread &&
           (thread == writer || (thread == handle->opener && writer && process_has_exited(writer)));
}

void rewrite_yield_previous(struct inode *inode, pid_t thread)
{
    list_for_each_entry (struct handle, h, &inode->rewrite.rewriters, rewrite.rewriter.of_inode) {
        struct rewriter *w = &h->rewrite.rewriter;
        if (w->written && w->state == REWRITE_CLAIMED && is_at_rest(w) && is_author(h, thread)) {
            rewrite_drop_copy(h);
            w->copy_lost = true;
            rewrite_give_up_turn(h);
            return;
        }
    }
}

/* A writer that always has its next descriptor open would keep the turn for ever. */
static void yield_next_value(const struct handle *ended)
{
    const struct inode *inode = ended->inode;
    struct handle *next =
        list_entry(list_first(&inode->rewrite.rewriters), struct handle, rewrite.rewriter.of_inode);
    if (!next || list_is_empty(&inode->rewrite.openers))
        return;
    const struct rewriter *w = &next->rewrite.rewriter;
    bool is_successor = (w->thread && w->thread == ended->rewrite.rewriter.thread) ||
                        (next->opening_process && next->opening_process == ended->opening_process);
    if (next->opened && is_successor && !w->written && w->state == REWRITE_TURN && is_at_rest(w))
        rewrite_give_up_turn(next);
}

bool rewrite_overlaps_value(const struct handle *handle)
{
    list_for_each_entry (const struct handle, h, &handle->inode->rewrite.rewriters,
                         rewrite.rewriter.of_inode)
        if (h != handle && h->rewrite.rewriter.written)
            return true;
    return false;
}

static bool may_prolong_chain(const struct request *r)
{
    const struct handle *handle = r->handle;
    if (r->replays || !handle_writes(handle) || (handle->flags & O_APPEND) ||
        rewrite_is_active(handle->rewrite.rewriter.state))
        return false;
    list_for_each_entry (const struct handle, h, &handle->inode->rewrite.rewriters,
                         rewrite.rewriter.of_inode)
        if (h->opening_process && h->opening_process == handle->opening_process)
            return true;
    return false;
}

bool rewrite_hold_chain(struct request *r)
{
    struct inode *inode = r->handle->inode;
    if (!inode->rewrite.chained_us ||
        clock_mono_us() < inode->rewrite.chained_us + stretched(CHAIN_MS) * 1000 ||
        !may_prolong_chain(r))
        return false;
    if (rewrite_by_flags(r->handle->flags, false))
        request_park_in_line(r, &inode->rewrite.openers, &inode->rewrite.progress, flow_retry);
    else /* it needs no turn, and the end of the claim wakes readers */
        request_park(r, &inode->rewrite.readers, flow_retry);
    return true;
}

void rewrite_begin(struct handle *handle)
{
    if (!rewrite_is_active(handle->rewrite.rewriter.state)) /* a creation may never note its base */
        handle->rewrite.rewriter.base_tree_replacements = handle->mount->files->tree_replacements;
    rewrite_step(&handle->rewrite.rewriter.state, REWRITE_ON_BEGIN);
    handle->rewrite.rewriter.thread = handle->opener;
    rewrite_take_turn(handle);
    handle_check(handle);
}

bool rewrite_hold_open(struct request *r)
{
    struct inode *inode = r->handle->inode;
    if (r->mount->leaving) {
        request_reply(r, -ENOTCONN);
        return true;
    }
    if (rewrite_is_active(r->handle->rewrite.rewriter.state))
        return false;
    rewrite_yield_previous(inode, r->handle->opener);
    if (!list_is_empty(&inode->rewrite.rewriters)) {
        if (descriptor_search_hold(r, inode))
            return true;
        if (r->holder == HOLDER_NO) {
            request_park_in_line(r, &inode->rewrite.openers, &inode->rewrite.progress, flow_retry);
            return true;
        }
    }
    rewrite_begin(r->handle);
    return false;
}

void rewrite_move(struct handle *handle, uint64_t ino)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    uint32_t claiming = w->claiming; /* that claim has gone to the file that was found */
    bool had_turn = rewrite_has_turn(w->state), ending = w->state == REWRITE_ENDING;
    w->claiming = 0;
    rewrite_give_up_turn(handle);
    handle_move(handle, ino);
    w->turns = handle->inode->rewrite.turns - 1; /* a turn may have been missed: ask again */
    w->claiming = claiming;
    if (!had_turn)
        return;
    rewrite_step(&w->state, REWRITE_ON_BEGIN);
    rewrite_take_turn(handle);
    if (ending)
        rewrite_step(&w->state, REWRITE_ON_END);
}

/* ---- Ending ---- */

void rewrite_end(struct handle *handle)
{
    bool had_value =
        rewrite_has_turn(handle->rewrite.rewriter.state) && handle->rewrite.rewriter.written;
    if (handle->rewrite.rewriter.state == REWRITE_DISPLACED && handle->inode->rewrite.claimed &&
        !handle->inode->rewrite.chained_us)
        handle->inode->rewrite.chained_us = clock_mono_us();
    rewrite_step(&handle->rewrite.rewriter.state, REWRITE_ON_END);
    rewrite_drop_copy(handle);
    handle_record(handle);
    if (!handle->rewrite.rewriter.claiming) /* else its result does that */
        rewrite_give_up_turn(handle);
    if (had_value)
        yield_next_value(handle);
    handle_check(handle);
}

void rewrite_request_end(struct inode *inode)
{
    inode->rewrite.claimed = true;
    rewrite_end_unused_claim(inode);
}

/* Without a leader, reporting a close would only delay the exit: the lease or the session does. */
void rewrite_end_all(struct mount *m)
{
    bool has_leader = m->backend->has_leader(m->backend->ctx);
    list_for_each_entry (struct handle, handle, &m->files->handles, of_mount) {
        stream_set_owes_close(handle, handle->rewrite.owes_close && has_leader);
        if (stream_close(handle))
            rewrite_request_end(handle->inode);
    }
    list_for_each (link, &m->rewrites->rewriters)
        rewrite_end(list_entry(link, struct handle, rewrite.rewriter.of_mount));
}

/* A planned stop does not wait for an idle writer, but its gap must not let values mix either. */
bool rewrite_is_left_to_successor(const struct mount *m, const struct rewriter *w)
{
    return m->intake.is_stopping && w->written && w->idle_ms >= stretched(IDLE_MS);
}

static bool is_in_progress(const struct mount *m, const struct rewriter *w)
{
    return (w->state != REWRITE_TURN || w->claiming || w->written) &&
           !rewrite_is_left_to_successor(m, w);
}

bool rewrite_is_in_progress(const struct mount *m)
{
    list_for_each_entry (const struct rewriter, w, &m->rewrites->rewriters, of_mount)
        if (is_in_progress(m, w))
            return true;
    return false;
}

bool rewrite_is_continued_by(const struct mount *m, pid_t thread, uint64_t handle_id)
{
    list_for_each_entry (const struct handle, h, &m->rewrites->rewriters, rewrite.rewriter.of_mount)
        if (((thread && h->rewrite.rewriter.thread == thread) || h->id.key == handle_id) &&
            is_in_progress(m, &h->rewrite.rewriter))
            return true;
    return false;
}

void rewrite_age_all(struct mount *m)
{
    list_for_each_entry (struct handle, handle, &m->rewrites->rewriters, rewrite.rewriter.of_mount)
        handle->rewrite.rewriter.age_ms = (uint32_t)stretched(REWRITE_LONGEST_MS);
}

uint64_t rewrite_spare_ms(const struct handle *handle)
{
    uint64_t half_ms = stretched(REWRITE_LONGEST_MS) / 2, age_ms = handle->rewrite.rewriter.age_ms;
    if (!rewrite_is_active(handle->rewrite.rewriter.state))
        return half_ms;
    return age_ms < half_ms ? half_ms - age_ms : 0;
}

static bool is_idle(struct handle *handle)
{
    struct rewriter *w = &handle->rewrite.rewriter;
    const struct request_activity *now = request_activity_of(handle->mount, w->thread);
    bool idle =
        !w->writing && (!w->thread || (now->outstanding == 0 && now->finished == w->activity));
    w->activity = now->finished;
    return idle;
}

/* Without a leader it does not age; but then it must not keep this node's openers for ever. */
static bool is_ageing(struct handle *handle)
{
    const struct backend *backend = handle->mount->backend;
    struct rewriter *w = &handle->rewrite.rewriter;
    if (backend->has_leader(backend->ctx))
        return true;
    w->leaderless_ms += TICK_MS;
    return w->leaderless_ms > backend->timeout_ms;
}

static void on_tick(struct timer *timer)
{
    struct handle *handle = map_entry(timer, struct handle, rewrite.rewriter.tick);
    struct mount *m = handle->mount;
    struct rewriter *w = &handle->rewrite.rewriter;
    timer_start(m->timers, &w->tick, TIMER_50_MS);
    if (w->claiming || !handle->opened || !list_is_empty(&handle->inode->rewrite.claims) ||
        m->intake.paused)
        return;
    if (rewrite_is_displaced(w->state) && handle_has_request(handle, true))
        return; /* as a stream's, that write would land on another value */
    w->idle_ms = is_idle(handle) ? w->idle_ms + TICK_MS : 0;
    if (w->idle_ms >= stretched(IDLE_MS) && handle_has_request(handle, true))
        w->idle_ms = 0; /* another thread's write waits, as for its barrier */
    if (rewrite_is_left_to_successor(m, w))
        return;
    w->age_ms += is_ageing(handle) ? TICK_MS : 0;
    uint32_t most_idle_ms = w->guessed && !w->written ? GUESSED_IDLE_MS : IDLE_MS;
    if (w->idle_ms < stretched(most_idle_ms) && w->age_ms < stretched(REWRITE_LONGEST_MS) &&
        !m->leaving)
        return;
    m->requests->op_stats.rewrite_timeouts += w->state != REWRITE_TURN;
    if (w->written)
        rewrite_end(handle);
    else
        rewrite_give_up_turn(handle);
}
