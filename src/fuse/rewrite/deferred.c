/* SPDX-License-Identifier: MIT */
/*
 * deferred.c - the life of a pending truncation.
 *
 * The handle's first WRITE carries it, or it is committed alone. handle_states.h has its states.
 * deferred_wait.c holds requests behind it, and deferred_write.c has the write that carries it.
 *
 * The rule: on this node it has happened when its open(2) returned. So a later change that it could
 * destroy, or that could prevent it, first commits it, also after an earlier commit has failed; and
 * so does the release of a lock that its opener may have held (release_order.h). Only a write that
 * empties the file itself goes ahead. If that succeeds, the truncation is *overtaken*, and dropped.
 * If the cluster fails, so does the later change. If the commit is *refused* (fenced, no space, no
 * permission), the later change goes on, unless it is the same handle's and would keep old content.
 *
 * It is also committed alone by fsync, a lock call, the last close, a holder's read, and a
 * deadline of 1 s. Until then it stays hidden from other processes. Deadlines expire only once the
 * requests that came before have been read (timer.h), or a node that was stopped would show an
 * empty file while the write waits. For the same reason the deadline is put off while the node has
 * no leader or its barriers are slow, another rewrite's write holds the inode's lock, or its own
 * write waits for another node. Once the node stops, the write cannot come any more, so the file
 * keeps its value.
 *
 * For other nodes a truncation takes effect at some moment between its open and its close. If one
 * of them has emptied the file since the open, that moment was just before, and it is overtaken
 * too. A transaction that may have read the old value does not count: no such moment exists.
 * Their appends and parts must survive, so the store then refuses it
 * (store/apply/late_truncation.h), and it fails with -ESTALE. That is rare, since the open itself
 * empties a file that has just got parts. A close(2) commits it unless another is sure to come
 * (descriptor_search.h). Should RELEASE find it pending all the same, it yields to every later
 * change.
 *
 * A command that has timed out is never repeated blindly. What timed out never lands after a later
 * change of this node, so one that does nothing *resolves* the outcome first. That fails if a
 * snapshot has hidden changes of the file. It is then refused with -ESTALE, rather than made twice.
 *
 * An inode may have several pending truncations, each carried by its own handle's write. One that
 * is being committed is freed only by its result.
 */
#include "fuse/rewrite/deferred.h"

#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/stretch.h"
#include "fuse/caller/caller.h"
#include "fuse/file/submit.h"
#include "fuse/rewrite/deferred_change.h"
#include "fuse/rewrite/layer.h"
#include "fuse/rewrite/level8.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/rewrite/stream.h"

enum { TURN_POLL_MS = 250 }; /* as rewrite_await_turn() has it */
enum { SLOW_BARRIER_US = 250000 };

static void on_deadline(struct timer *timer);
static void on_turn(struct waiter *waiter, int status);

/* ---- Beginning and end ---- */

struct deferred *deferred_add(struct handle *handle, const struct command_caller *caller,
                              enum timer_delay deadline)
{
    struct deferred *d = memory_zalloc(sizeof(*d));
    d->handle = handle;
    d->caller = *caller;
    d->lease = handle->mount->hooks->lock_lease(handle->mount);
    d->loss_mark = handle->mount->hooks->loss_mark(handle->mount);
    d->turn.resume = on_turn;
    list_init(&d->held);
    list_init(&d->needing);
    list_push_back(&handle->mount->rewrites->pending, &d->of_mount);
    deferred_index_add(d);
    d->deadline = (struct timer){.expired = on_deadline, .behind_requests = true};
    timer_start(handle->mount->timers, &d->deadline, deadline);
    d->due_us = d->deadline.due_us;
    d->next = handle->inode->rewrite.pending;
    handle->inode->rewrite.pending = d;
    handle->rewrite.deferred = d;
    step(d, DEFERRED_ON_OPEN);
    return d;
}

static void unlink_from_inode(struct deferred *d)
{
    struct deferred **at = &d->handle->inode->rewrite.pending;
    while (*at != d)
        at = &(*at)->next;
    *at = d->next;
}

static void remove_and_free(struct deferred *d)
{
    assert(list_is_empty(&d->held) && list_is_empty(&d->needing) && state_of(d) == DEFERRED_NONE);
    unlink_from_inode(d);
    d->handle->rewrite.deferred = NULL;
    timer_stop(&d->deadline);
    list_remove(&d->of_mount);
    list_unlink(&d->of_leaving);
    deferred_index_remove(d);
    memory_free(d->creation);
    caller_close(&d->caller);
    memory_free(d);
}

static void close_handle(struct handle *handle)
{
    if (stream_close(handle))
        rewrite_request_end(handle->inode);
    rewrite_end(handle);
    handle_close(handle);
}

void deferred_truncation(struct handle *handle, const struct store_attr *attr,
                         const struct command_caller *caller)
{
    struct deferred *d = deferred_add(handle, caller, TIMER_STRETCHED_1_S);
    d->version = attr->version;
    d->found_empty = attr->size_bytes == 0;
    rewrite_note_base(handle, attr->version);
}

/* ---- Commits ---- */

void deferred_limit(const struct deferred *d, struct command *command)
{
    if (level8_applies(d->handle)) {
        command->if_version = d->yields ? d->version : 0;
        return;
    }
    command->flags |= COMMAND_LATE;
    command->if_version = d->version;
}

static struct command truncation_command(const struct deferred *d)
{
    struct command command = {.op = COMMAND_SETATTR,
                              .flags = command_caller_is_root(&d->caller) ? 0 : COMMAND_KILL_SUID,
                              .caller = d->caller,
                              .ino = handle_ino(d->handle),
                              .set = COMMAND_SET_SIZE};
    deferred_limit(d, &command);
    if (d->meets_value && !d->yields) /* or a busy counter could starve it */
        command.flags |= COMMAND_OF_VALUE;
    return command;
}

/* By another node, or by its own command that has timed out. */
bool deferred_is_overtaken(const struct deferred *d)
{
    return state_of(d) == DEFERRED_OVERTAKEN ||
           (!d->creation && d->handle->inode->rewrite.overtaking_version > d->version);
}

bool deferred_yield(struct deferred *d)
{
    if (d->found_empty) /* it has happened at the open */
        step(d, DEFERRED_ON_DROP);
    return deferred_is_overtaken(d);
}

/* After STORE_CHANGED, alone. It then makes an empty value, which may replace another. */
static bool reconsider(struct deferred *d, const struct store_result *result)
{
    if (deferred_yield(d))
        return true;
    if (result->replayed || result->attr.has_parts || rewrite_has_skipped_changes(d->handle))
        return false;
    d->meets_value = true; /* of a swap, or of a rewrite that had begun before the open */
    return true;
}

void deferred_drop(struct deferred *d)
{
    struct list held;
    step(d, DEFERRED_ON_DROP);
    if (state_of(d) != DEFERRED_NONE)
        return;
    waiters_move(&d->held, &held);
    remove_and_free(d);
    waiters_resume(&held, 0);
}

/* This node has emptied the file for `handle`. Nothing waits for a truncation at rest. */
void deferred_overtake_others(const struct handle *handle, uint64_t version)
{
    for (struct deferred *d = handle->inode->rewrite.pending, *next; d; d = next) {
        next = d->next;
        if (d->handle != handle && !d->creation &&
            (version > d->version || d->handle->inode->orphan))
            deferred_drop(d);
    }
}

void deferred_begin_commit(struct deferred *d)
{
    step(d, DEFERRED_ON_COMMIT);
    timer_stop(&d->deadline);
    d->queued_ms = d->refused_us = 0;
    d->handle->mount->running++;
}

/* A close(2) may only have seemed the last, and nobody hears the result of an exit's. */
static void note_reports(struct deferred *d)
{
    list_for_each_entry (const struct request, r, &d->needing, waiter.link) {
        if (r->handle != d->handle)
            continue;
        if (r->opcode != FUSE_FLUSH)
            d->duty = DUTY_REPORTED;
        else if (d->duty == DUTY_OWED)
            d->duty = DUTY_CLOSING;
    }
}

void deferred_finish_commit(struct deferred *d, enum deferred_event event, int error)
{
    struct handle *handle = d->handle;
    struct mount *m = handle->mount;
    struct list held, needing;
    bool leaves = d->duty == DUTY_LEAVING;
    step(d, event);
    if (leaves && state_of(d) != DEFERRED_NONE)
        step(d, DEFERRED_ON_DROP);
    bool is_pending = state_of(d) != DEFERRED_NONE;
    bool is_refused = error < 0 && !submit_is_outage(error) &&
                      (state_of(d) == DEFERRED_FAILED || (is_pending && error == -ESTALE));
    if (error < 0)
        note_reports(d);
    waiters_move(&d->held, &held);
    waiters_move(&d->needing, &needing);
    if (!is_pending)
        remove_and_free(d);
    else if (is_refused)
        d->refused_us = clock_mono_us();
    else if (d->duty == DUTY_OWED)
        timer_start(m->timers, &d->deadline, TIMER_STRETCHED_1_S);
    handle_check(handle);
    if (leaves)
        close_handle(handle);
    waiters_resume(&needing, error);
    waiters_resume(&held, is_pending && !is_refused ? error : 0);
    mount_ran(m);
}

/* ---- Alone ---- */

static void finish_alone(struct deferred *d, int status, const struct store_result *result)
{
    bool yielded = result && d->yields && result->attr.size_bytes > 0;
    rewrite_emptied(d->handle, d->claims, status, yielded ? NULL : result);
    if (status == 0 && result->attr.size_bytes == 0 && (d->handle->flags & O_TRUNC))
        deferred_overtake_others(d->handle, result->attr.version);
    if (status != REWRITES_QUEUED) {
        deferred_finish_commit(d, event_of(status), status);
        return;
    }
    struct list held; /* what only looks need not wait for the turn */
    waiters_move(&d->held, &held);
    rewrite_await_turn(d->handle, &d->turn);
    waiters_resume(&held, 0);
}

static void send_alone(struct deferred *d);

static void on_alone(void *ctx, int status, const struct store_result *result)
{
    struct deferred *d = ctx;
    const bool has_old_lease =
        result && result->status == -EOWNERDEAD && !d->handle->mount->leaving;
    const bool is_outdated =
        status == STORE_DELEGATED || /* the holder's changes may have overtaken it */
        (status == STORE_CHANGED && d->duty != DUTY_LEAVING && reconsider(d, result));
    if (has_old_lease || is_outdated) {
        rewrite_emptied(d->handle, d->claims, status, result);
        d->is_repeated |= has_old_lease;
        send_alone(d);
    } else if (status == STORE_CHANGED || (d->creation && status == -EEXIST)) {
        finish_alone(d, -ESTALE, nullptr);
    } else {
        finish_alone(d, status, result);
    }
}

/* The fence comes first, so that a holder hears of its lost lock even if it was overtaken. */
static void send_unless_fenced(void *ctx, int status)
{
    struct deferred *d = ctx;
    struct mount *m = d->handle->mount;
    if (status < 0 || deferred_is_overtaken(d)) {
        deferred_finish_commit(d, event_of(status), status);
        return;
    }
    if (d->handle->inode->rewrite.emptying) { /* that may overtake it */
        waiters_add(&d->handle->inode->rewrite.behind_emptying, &d->turn);
        return;
    }
    if (d->lease == 0 || d->is_repeated) /* a lock may have been taken since the open */
        d->lease = m->hooks->lock_lease(m);
    struct command command = d->creation ? deferred_creation_command(d) : truncation_command(d);
    const struct submit_options options = {.target = SUBMIT_TREE_OR_ORPHAN,
                                           .lease = d->lease,
                                           .origin.handle = d->handle,
                                           .passed_fence = true,
                                           .decides_again = !d->creation};
    if (command.op == COMMAND_CREATE || !d->creation)
        rewrite_empty(d->handle, &command);
    d->claims = command.claim;
    submit_change(m, &command, &options, on_alone, d);
}

static void send_alone(struct deferred *d)
{
    struct mount *m = d->handle->mount;
    const struct fence_origin origin = {
        .handle = d->handle, .deferred = true, .is_repeated = d->is_repeated, .mark = d->loss_mark};
    m->hooks->check_fence(m, origin, send_unless_fenced, d);
}

/* It has the deadline of a request that waits in line, which it may outlive. */
static void on_turn(struct waiter *waiter, int status)
{
    struct deferred *d = map_entry(waiter, struct deferred, turn);
    const struct inode *inode = d->handle->inode;
    d->queued_ms = inode->rewrite.progress == d->progress ? d->queued_ms : 0;
    d->queued_ms += status == -ETIME ? TURN_POLL_MS : 0;
    d->progress = inode->rewrite.progress;
    if (d->queued_ms > request_deadline_ms(inode->mount))
        deferred_finish_commit(d, DEFERRED_ON_FAILURE, -ETIMEDOUT);
    else
        send_alone(d);
}

static void on_resolved(void *ctx, int status, const struct store_result *result)
{
    struct deferred *d = ctx;
    if (!result || (status < 0 && status != -ESTALE)) {
        deferred_finish_commit(d, DEFERRED_ON_TIMEOUT, status);
    } else if (deferred_is_overtaken(d)) {
        deferred_finish_commit(d, DEFERRED_ON_SUCCESS, 0);
    } else if (status == 0 && rewrite_has_skipped_changes(d->handle) &&
               result->attr.version != d->version) { /* a snapshot hides whether it has happened */
        const bool is_empty = result->attr.size_bytes == 0;
        deferred_finish_commit(d, is_empty ? DEFERRED_ON_SUCCESS : DEFERRED_ON_TIMEOUT,
                               is_empty ? 0 : -ESTALE);
    } else if (d->duty == DUTY_REPORTED) { /* the handle's next write may carry it */
        deferred_finish_commit(d, DEFERRED_ON_FAILURE, 0);
    } else {
        step(d, DEFERRED_ON_FAILURE);
        step(d, DEFERRED_ON_COMMIT);
        send_alone(d);
    }
}

struct command deferred_probe_command(const struct deferred *d)
{
    return (struct command){
        .op = COMMAND_SETATTR, .ino = handle_ino(d->handle), .if_version = UINT64_MAX};
}

void deferred_commit_alone(struct deferred *d)
{
    if (deferred_is_committing(state_of(d)))
        return;
    deferred_begin_commit(d);
    const struct command probe = deferred_probe_command(d);
    if (state_of(d) == DEFERRED_RESOLVING)
        submit(d->handle->mount, &probe, on_resolved, d, NULL);
    else
        send_alone(d);
}

/*
 * A node notices the loss of its leader only after about as long as a truncation's deadline. Until
 * then `cat source > file` waits for a barrier, to open its source or to stat its output. Requests
 * after the first deadline do not count, or readers on a slow link could put it off for ever.
 */
static bool has_slow_barrier(const struct deferred *d)
{
    const struct mount *m = d->handle->mount;
    const uint64_t now_us = clock_mono_us();
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (r->wait == REQUEST_LOOKS) /* the oldest */
            return r->since_us < d->due_us && now_us >= r->since_us + stretched(SLOW_BARRIER_US);
    return false;
}

/*
 * Whether the handle's write may have been called, and cannot reach us: the kernel sends one WRITE
 * of an inode at a time, and asks questions first that wait for a leader. A mount that is leaving
 * reads no requests, and one that is stopping may hold its writer back. A write that has come may
 * still wait for its barrier.
 */
static bool is_write_delayed(const struct deferred *d)
{
    const struct backend *backend = d->handle->mount->backend;
    const struct inode *inode = d->handle->inode;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode)
        if (h->rewrite.rewriter.writing || deferred_is_committing(h->rewrite.deferred_state))
            return true;
    return d->handle->mount->leaving || d->handle->mount->intake.is_stopping ||
           !list_is_empty(&inode->rewrite.claims) || !backend->has_leader(backend->ctx) ||
           has_slow_barrier(d) || handle_has_request(d->handle, true);
}

/* After a failure: a mount that is coming to rest would never get there without a quorum. */
static bool may_repeat(const struct mount *m)
{
    return !m->leaving && !m->intake.is_stopping && !m->intake.paused &&
           m->backend->has_leader(m->backend->ctx);
}

static void on_deadline(struct timer *timer)
{
    struct deferred *d = map_entry(timer, struct deferred, deadline);
    struct mount *m = d->handle->mount;
    bool failed = deferred_has_failed(state_of(d));
    bool delayed = failed ? !may_repeat(m) : !d->creation && is_write_delayed(d);
    if (!delayed && state_of(d) != DEFERRED_POSTPONED) {
        deferred_commit_alone(d);
        return;
    }
    if (!failed)
        step(d, delayed ? DEFERRED_ON_POSTPONE : DEFERRED_ON_WAIT);
    timer_start(m->timers, &d->deadline, TIMER_STRETCHED_1_S);
}

/* ---- What is pending ---- */

/* That of an empty file will be dropped, so what has been written since is there to stay. */
static bool hides(const struct deferred *d, uint64_t version)
{
    const struct inode *inode = d->handle->inode;
    if (d->creation || (d->found_empty && version > d->version && !level8_applies(d->handle)))
        return false;
    return !(deferred_is_overtaken(d) && version >= inode->rewrite.overtaking_version);
}

bool deferred_hides_version(const struct inode *inode, uint64_t version)
{
    const struct deferred *d = inode->rewrite.pending;
    while (d && !hides(d, version))
        d = d->next;
    return d != NULL;
}

bool deferred_hides_content(const struct inode *inode)
{
    const struct deferred *d = inode->rewrite.pending;
    while (d && (d->creation || deferred_is_overtaken(d)))
        d = d->next;
    return d != NULL;
}

bool deferred_commits_other(const struct handle *handle)
{
    const struct deferred *d = handle->inode->rewrite.pending;
    while (d && (d->handle == handle || !deferred_is_committing(state_of(d))))
        d = d->next;
    return d != NULL;
}

/* ---- Closing ---- */

bool deferred_concerns_close(const struct handle *handle)
{
    return handle->rewrite.deferred && handle->rewrite.deferred->duty == DUTY_OWED;
}

bool deferred_has_failed_close(const struct handle *handle)
{
    return handle->rewrite.deferred && handle->rewrite.deferred->duty == DUTY_CLOSING;
}

void deferred_repeat_close(struct handle *handle)
{
    if (deferred_has_failed_close(handle))
        handle->rewrite.deferred->duty = DUTY_OWED;
}

static void release(struct deferred *d)
{
    if (!deferred_is_committing(state_of(d)))
        d->yields = true;
    d->duty = DUTY_LEAVING;
    if (!list_is_linked(&d->of_leaving))
        list_push_back(&d->handle->mount->rewrites->leaving, &d->of_leaving);
    deferred_precede_unlocks(d->handle);
    deferred_commit_alone(d);
}

void deferred_release(struct handle *handle)
{
    if (deferred_concerns_close(handle) && handle->flushed)
        release(handle->rewrite.deferred);
    else
        deferred_abandon(handle);
}

void deferred_abandon(struct handle *handle)
{
    if (deferred_is_committing(handle->rewrite.deferred_state)) {
        release(handle->rewrite.deferred);
        return;
    }
    if (handle->rewrite.deferred)
        deferred_drop(handle->rewrite.deferred);
    close_handle(handle);
}
