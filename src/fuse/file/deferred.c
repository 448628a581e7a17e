/* SPDX-License-Identifier: MIT */
/*
 * deferred.c - the life of a pending truncation or creation.
 *
 * The handle's first WRITE carries it, or it is committed alone. states.h has its states.
 *
 * The rule: on this node it has happened when its open(2) returned. So a later change that it could
 * destroy, or that could prevent it, first commits it, also after an earlier commit has failed; and
 * so does the release of a lock that its opener may have held (lock/holders.h). Only a write that
 * empties the file itself goes ahead. If that succeeds, the truncation is *overtaken*, and dropped.
 * If the cluster fails, so does the later change. If the commit is *refused* (fenced, no space, no
 * permission), the later change goes on.
 *
 * It is also committed alone by fsync, a lock call, the last close, a holder's read, and a
 * deadline: 20 ms for a creation, for which lookups of its name wait, and 1 s for a truncation,
 * which stays hidden from other processes. Deadlines expire only once the requests that came before
 * have been read (timer.h), or a node that was stopped would show an empty file while the write
 * waits. For the same reason a truncation's deadline is put off while the node has no leader, or
 * another rewrite's write holds the inode's lock. Once the node stops, the write cannot come any
 * more, so the file keeps its value.
 *
 * For other nodes a truncation takes effect at some moment between its open and its close. If one
 * of them has emptied the file since the open, that moment was just before, and it is overtaken
 * too. Their other changes overtake nothing: `: > log` empties the log beside an appender. Only if
 * close(2) has returned already, because the last one could not be recognized, must it yield to
 * every later change.
 *
 * A creation says the number that the kernel was told. If another node has made the name meanwhile,
 * the command acts on that file, and our number becomes an alias of it.
 *
 * A command that has timed out is never repeated blindly. What timed out never lands after a later
 * change of this node, so one that does nothing *resolves* the outcome first.
 *
 * An inode may have several pending truncations, each carried by its own handle's write. A pending
 * creation's inode has nothing else. A change that is being committed is freed only by its result.
 */
#include "fuse/file/deferred.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/holder.h"
#include "fuse/file/kept.h"
#include "fuse/file/stream.h"
#include "fuse/file/submit.h"
#include "store/apply/permit.h"
#include "store/handover_attr.h"

/* What its handle is owed. */
enum duty {
    DUTY_OWED,     /* the program believes that it has happened: a failed commit is repeated */
    DUTY_REPORTED, /* a call on the handle has failed with it, so close drops it */
    DUTY_LEAVING,  /* RELEASE has come: every request waits, and the handle is closed afterwards */
};

struct deferred {
    struct handle *handle;
    enum duty duty;
    struct deferred *next; /* on the same inode */
    struct timer deadline;
    struct list_link of_mount;
    struct list held;    /* waiters that hear only of the cluster's failure */
    struct list needing; /* requests that fail with its commit */
    uint64_t refused_us; /* when it was last */
    uint64_t lease;      /* of this node's locks, when the file was opened */
    struct command_caller caller;
    uint64_t version; /* a truncation's: what its open found */
    bool is_paged;    /* the kernel has read pages since; the open had dropped all others */
    bool precedes_unlocks;

    bool is_creation;
    struct map_link creation; /* in mount->creations, by parent */
    struct store_attr attr;
    uint32_t mode;
    char name[NAME_MAX + 1];

    /* When it is committed alone. */
    bool claims;
    uint64_t if_version;
    struct waiter turn;
    uint64_t queued_ms; /* for the cluster's turn, since the inode's progress was */
    uint32_t progress;
};

enum { TURN_POLL_MS = 250 }; /* as rewrite_await_turn() has it */

static void on_deadline(struct timer *timer);
static void on_turn(struct waiter *waiter, int status);

/* ---- Beginning and end ---- */

static enum deferred_state state_of(const struct deferred *d)
{
    return d->handle->deferred_state;
}

static void step(struct deferred *d, enum deferred_event event)
{
    deferred_step(&d->handle->deferred_state, event);
}

static struct deferred *add(struct handle *handle, const struct command_caller *caller,
                            enum timer_delay deadline)
{
    struct deferred *d = memory_zalloc(sizeof(*d));
    d->handle = handle;
    d->caller = *caller;
    d->lease = handle->mount->hooks->lock_lease(handle->mount);
    d->turn.resume = on_turn;
    list_init(&d->held);
    list_init(&d->needing);
    list_push_back(&handle->mount->pending, &d->of_mount);
    d->deadline = (struct timer){.expired = on_deadline, .behind_requests = true};
    timer_start(&handle->mount->timers, &d->deadline, deadline);
    d->next = handle->inode->pending;
    handle->inode->pending = d;
    handle->deferred = d;
    step(d, DEFERRED_ON_OPEN);
    return d;
}

static void unlink_from_inode(struct deferred *d)
{
    struct deferred **at = &d->handle->inode->pending;
    while (*at != d)
        at = &(*at)->next;
    *at = d->next;
}

static void remove_and_free(struct deferred *d)
{
    assert(list_is_empty(&d->held) && list_is_empty(&d->needing) && state_of(d) == DEFERRED_NONE);
    unlink_from_inode(d);
    d->handle->deferred = NULL;
    timer_stop(&d->deadline);
    list_remove(&d->of_mount);
    if (d->is_creation)
        map_remove(&d->handle->mount->creations, &d->creation);
    caller_close(&d->caller);
    memory_free(d);
}

static void close_handle(struct handle *handle)
{
    stream_close(handle);
    rewrite_end(handle);
    handle_close(handle);
}

void deferred_truncation(struct handle *handle, uint64_t version,
                         const struct command_caller *caller)
{
    add(handle, caller, TIMER_STRETCHED_1_S)->version = version;
    rewrite_note_base(handle, version);
}

void deferred_creation(struct handle *handle, uint64_t parent, const char *name, uint32_t mode,
                       const struct command_caller *caller, const struct store_attr *attr)
{
    struct deferred *d = add(handle, caller, TIMER_STRETCHED_20_MS);
    d->is_creation = true;
    d->attr = *attr;
    d->mode = mode;
    memcpy(d->name, name, strlen(name) + 1);
    map_insert(&handle->mount->creations, parent, &d->creation);
}

/* ---- Commits ---- */

/* The node stops, and neither its write nor its close has been read. */
static bool is_cut_off(const struct deferred *d)
{
    const struct mount *m = d->handle->mount;
    if (!m->leaving || d->duty == DUTY_LEAVING)
        return false;
    list_for_each_entry (const struct request, r, &m->watchdog.live, in_watchdog)
        if (r->handle == d->handle)
            return false;
    return true;
}

/* It empties no file that it finds. Its open(2) may have failed: see deferred_release(). */
static bool only_creates(const struct deferred *d)
{
    return d->is_creation && (is_cut_off(d) || (d->duty == DUTY_LEAVING && !d->handle->flushed));
}

static struct command creation_command(const struct deferred *d)
{
    bool truncates = (d->handle->flags & O_TRUNC) && !only_creates(d);
    return (struct command){.op = COMMAND_CREATE,
                            .flags = truncates ? COMMAND_TRUNCATE : 0,
                            .caller = d->caller,
                            .parent = d->creation.key,
                            .name = d->name,
                            .name_bytes = (uint8_t)strlen(d->name),
                            .ino = d->attr.ino,
                            .mode = d->mode};
}

static struct command truncation_command(const struct deferred *d)
{
    return (struct command){.op = COMMAND_SETATTR,
                            .flags = command_caller_is_root(&d->caller) ? 0 : COMMAND_KILL_SUID,
                            .caller = d->caller,
                            .ino = handle_ino(d->handle),
                            .set = COMMAND_SET_SIZE,
                            .if_version = d->if_version};
}

/*
 * By another node, or by its own command that has timed out. With local reads the open has passed
 * no barrier, so another node's change that looks later may have been earlier.
 */
static bool is_overtaken(const struct deferred *d)
{
    bool can_tell = !d->handle->mount->notifier.caches_names || deferred_is_in_doubt(state_of(d));
    return state_of(d) == DEFERRED_OVERTAKEN ||
           (!d->is_creation && can_tell && d->handle->inode->emptied_version > d->version);
}

/* Requests that it holds go on. */
static void drop(struct deferred *d)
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
static void overtake_others(const struct handle *handle, uint64_t version)
{
    for (struct deferred *d = handle->inode->pending, *next; d; d = next) {
        next = d->next;
        if (d->handle != handle && !d->is_creation &&
            (version > d->version || d->handle->inode->orphan))
            drop(d);
    }
}

static void begin_commit(struct deferred *d)
{
    const uint64_t emptied_version = d->handle->inode->emptied_version;
    step(d, DEFERRED_ON_COMMIT);
    if (state_of(d) == DEFERRED_COMMITTING && !is_overtaken(d) && emptied_version > d->version)
        d->version = emptied_version; /* what is emptied from now on may be its own doing */
    timer_stop(&d->deadline);
    d->queued_ms = d->refused_us = 0;
    d->handle->mount->running++;
}

static bool is_outage(int status)
{
    return status == -EROFS || status == -ETIMEDOUT || status == -EINTR;
}

static enum deferred_event event_of(int status)
{
    if (status == 0)
        return DEFERRED_ON_SUCCESS;
    return status == -ETIMEDOUT || status == -EINTR ? DEFERRED_ON_TIMEOUT : DEFERRED_ON_FAILURE;
}

static bool is_needed_by_handle(const struct deferred *d)
{
    list_for_each_entry (const struct request, r, &d->needing, waiter.link)
        if (r->handle == d->handle)
            return true;
    return false;
}

/* Alone or carried. `error` is for the waiters; with 0 they look again. */
static void finish_commit(struct deferred *d, enum deferred_event event, int error)
{
    struct handle *handle = d->handle;
    struct mount *m = handle->mount;
    struct list held, needing;
    bool leaves = d->duty == DUTY_LEAVING;
    step(d, event);
    if (leaves && state_of(d) != DEFERRED_NONE)
        step(d, DEFERRED_ON_DROP);
    bool is_pending = state_of(d) != DEFERRED_NONE;
    bool is_refused = error < 0 && !is_outage(error) && state_of(d) == DEFERRED_FAILED;
    if (error < 0 && is_needed_by_handle(d))
        d->duty = DUTY_REPORTED;
    waiters_move(&d->held, &held);
    waiters_move(&d->needing, &needing);
    if (!is_pending)
        remove_and_free(d);
    else if (is_refused)
        d->refused_us = clock_mono_us();
    else if (d->is_creation && state_of(d) == DEFERRED_WAITING)
        timer_start(&m->timers, &d->deadline, TIMER_STRETCHED_20_MS);
    else if (d->duty == DUTY_OWED)
        timer_start(&m->timers, &d->deadline, TIMER_STRETCHED_1_S);
    states_check(handle);
    if (leaves)
        close_handle(handle);
    waiters_resume(&needing, error);
    waiters_resume(&held, is_pending && !is_refused ? error : 0);
    mount_ran(m);
}

/* Whether another node had made the file that was to be created. */
static bool is_found(const struct deferred *d, int status, const struct store_result *result)
{
    return d->is_creation && (status == 0 || status == REWRITES_QUEUED) && result->attr.ino &&
           result->attr.ino != d->attr.ino;
}

/* What is left to do, if anything, is a truncation of the file that was found. */
void deferred_follow(struct handle *handle, int status, const struct store_result *result)
{
    struct deferred *d = handle->deferred;
    if (!is_found(d, status, result))
        return;
    map_remove(&handle->mount->creations, &d->creation);
    d->is_creation = false;
    d->version = result->attr.version;
    unlink_from_inode(d);
    rewrite_move(handle, result->attr.ino);
    rewrite_note_base(handle, d->version);
    kept_note_found(handle->inode, &result->attr);
    d->next = handle->inode->pending;
    handle->inode->pending = d;
}

/* ---- Alone ---- */

static void finish_alone(struct deferred *d, int status, const struct store_result *result)
{
    bool yielded = result && d->if_version && result->attr.size_bytes > 0;
    rewrite_emptied(d->handle, d->claims, status, yielded ? NULL : result);
    if (status == 0 && result->attr.size_bytes == 0 && (d->handle->flags & O_TRUNC))
        overtake_others(d->handle, result->attr.version);
    if (status != REWRITES_QUEUED) {
        finish_commit(d, event_of(status), status);
        return;
    }
    struct list held; /* lookups of a creation's name need not wait for a truncation */
    waiters_move(&d->held, &held);
    rewrite_await_turn(d->handle, &d->turn);
    waiters_resume(&held, 0);
}

/* Of the file that a creation without O_TRUNC has found: its command has checked nothing. */
struct access_check {
    uv_work_t work;
    struct deferred *deferred;
    struct store *store;
    struct store_result result;
};

static void check_access(uv_work_t *work)
{
    struct access_check *check = work->data;
    check->result.status =
        store_access(check->store, &check->deferred->caller, &check->result.attr, PERMIT_WRITE);
}

static void on_access_checked(uv_work_t *work, int status)
{
    (void)status;
    struct access_check *check = work->data;
    deferred_follow(check->deferred->handle, check->result.status, &check->result);
    finish_alone(check->deferred, check->result.status, &check->result);
    memory_free(check);
}

/* The loop may be unable to read an ACL. */
static void begin_access_check(struct deferred *d, const struct store_result *result)
{
    struct mount *m = d->handle->mount;
    struct access_check *check = memory_alloc(sizeof(*check));
    *check = (struct access_check){.work.data = check,
                                   .deferred = d,
                                   .store = m->store,
                                   .result = {.attr = result->attr, .replayed = result->replayed}};
    check_access(&check->work);
    if (check->result.status == -EAGAIN)
        uv_queue_work(m->loop, &check->work, check_access, on_access_checked);
    else
        on_access_checked(&check->work, 0);
}

static void on_alone(void *ctx, int status, const struct store_result *result)
{
    struct deferred *d = ctx;
    if (is_found(d, status, result) && !(d->handle->flags & O_TRUNC)) {
        begin_access_check(d, result);
        return;
    }
    deferred_follow(d->handle, status, result);
    finish_alone(d, status, result);
}

/* The fence comes first, so that a holder hears of its lost lock even if it was overtaken. */
static void send_unless_fenced(void *ctx, int status)
{
    struct deferred *d = ctx;
    struct mount *m = d->handle->mount;
    if (status < 0 || is_overtaken(d)) {
        finish_commit(d, event_of(status), status);
        return;
    }
    if (d->handle->inode->emptying) { /* that may overtake it */
        waiters_add(&d->handle->inode->behind_emptying, &d->turn);
        return;
    }
    if (d->lease == 0) /* a lock may have been taken since the open */
        d->lease = m->hooks->lock_lease(m);
    struct command command = d->is_creation ? creation_command(d) : truncation_command(d);
    const struct submit_options options = {.target =
                                               d->is_creation ? SUBMIT_TREE : SUBMIT_TREE_OR_ORPHAN,
                                           .lease = d->lease,
                                           .origin.handle = d->handle,
                                           .passed_fence = true};
    if (!only_creates(d))
        rewrite_empty(d->handle, &command);
    d->claims = command.claim;
    submit_change(m, &command, &options, on_alone, d);
}

static void send_alone(struct deferred *d)
{
    struct mount *m = d->handle->mount;
    m->hooks->check_fence(m, (struct fence_origin){.handle = d->handle}, send_unless_fenced, d);
}

/* It has the deadline of a request that waits in line, which it may outlive. */
static void on_turn(struct waiter *waiter, int status)
{
    struct deferred *d = map_entry(waiter, struct deferred, turn);
    const struct inode *inode = d->handle->inode;
    d->queued_ms = inode->progress == d->progress ? d->queued_ms : 0;
    d->queued_ms += status == -ETIME ? TURN_POLL_MS : 0;
    d->progress = inode->progress;
    if (d->queued_ms > request_deadline_ms(inode->mount))
        finish_commit(d, DEFERRED_ON_FAILURE, -ETIMEDOUT);
    else
        send_alone(d);
}

/* What has timed out and landed is not another's value, which the first write would replace. */
static void note_own_truncation(const struct deferred *d)
{
    const uint64_t version = d->handle->inode->truncated_version;
    if (version > d->version)
        rewrite_note_base(d->handle, version);
}

static void on_resolved(void *ctx, int status, const struct store_result *result)
{
    struct deferred *d = ctx;
    bool exists = status == 0 || store_is_orphan(d->handle->mount->store, handle_ino(d->handle));
    if (!result || (status < 0 && status != -ESTALE)) {
        finish_commit(d, DEFERRED_ON_TIMEOUT, status);
    } else if (d->is_creation ? exists : is_overtaken(d)) {
        note_own_truncation(d);
        finish_commit(d, DEFERRED_ON_SUCCESS, 0);
    } else if (d->duty == DUTY_REPORTED) {
        finish_commit(d, DEFERRED_ON_FAILURE, 0); /* the handle's next write may carry it */
    } else {
        step(d, DEFERRED_ON_FAILURE);
        step(d, DEFERRED_ON_COMMIT);
        send_alone(d);
    }
}

/* If it ends at once, the requests that it holds have gone on afterwards. */
static void commit_alone(struct deferred *d)
{
    const struct command nothing = {
        .op = COMMAND_SETATTR, .ino = handle_ino(d->handle), .if_version = UINT64_MAX};
    if (deferred_is_committing(state_of(d)))
        return;
    begin_commit(d);
    if (state_of(d) == DEFERRED_RESOLVING)
        submit(d->handle->mount, &nothing, on_resolved, d);
    else
        send_alone(d);
}

/*
 * Whether the handle's write may have been called, and cannot reach us: the kernel sends one WRITE
 * of an inode at a time, and asks questions first that wait for a leader. A mount that is leaving
 * reads no requests.
 */
static bool is_write_delayed(const struct deferred *d)
{
    const struct backend *backend = d->handle->mount->backend;
    const struct inode *inode = d->handle->inode;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode)
        if (h->rewriter.writing || deferred_is_committing(h->deferred_state))
            return true;
    return d->handle->mount->leaving || !list_is_empty(&inode->claims) ||
           !backend->has_leader(backend->ctx);
}

/* After a failure: a mount that is coming to rest would never get there without a quorum. */
static bool may_repeat(const struct mount *m)
{
    return !m->leaving && !m->channel.paused && m->backend->has_leader(m->backend->ctx);
}

static void on_deadline(struct timer *timer)
{
    struct deferred *d = map_entry(timer, struct deferred, deadline);
    struct mount *m = d->handle->mount;
    bool failed = deferred_has_failed(state_of(d));
    bool delayed = failed ? !may_repeat(m) : !d->is_creation && is_write_delayed(d);
    if (!delayed && state_of(d) != DEFERRED_POSTPONED) {
        commit_alone(d);
        return;
    }
    if (!failed)
        step(d, delayed ? DEFERRED_ON_POSTPONE : DEFERRED_ON_WAIT);
    timer_start(&m->timers, &d->deadline, TIMER_STRETCHED_1_S);
}

/* ---- Waiting ---- */

static void hold(struct deferred *d, struct request *r, struct list *queue, request_fn *again)
{
    if (d->is_creation)
        request_park(r, queue, again);
    else /* a truncation may be queued behind other nodes' rewrites */
        request_park_in_line(r, queue, &d->handle->inode->progress, again);
}

static void hold_and_commit(struct deferred *d, struct request *r, struct list *queue,
                            request_fn *again)
{
    hold(d, r, queue, again);
    r->fails_with_wait = true;
    commit_alone(d);
}

/* A refusal counts for the changes that had been asked for by then. Later ones try again. */
static bool precedes(const struct deferred *d, uint64_t asked_us)
{
    return d->refused_us == 0 || d->refused_us < asked_us;
}

static bool must_wait(const struct deferred *d, const struct request *r, enum deferred_need need)
{
    if (need == DEFERRED_CHANGE)
        return precedes(d, r->since_us);
    return d->duty == DUTY_LEAVING ||
           (need == DEFERRED_LOOK && d->is_creation && !deferred_has_failed(state_of(d)));
}

/* A change of the content or the attributes. It needs a file that is still to be created. */
static bool hold_change(struct deferred *d, struct request *r, request_fn *again)
{
    if (!d->is_creation && !precedes(d, r->since_us))
        return false;
    hold_and_commit(d, r, d->is_creation ? &d->needing : &d->held, again);
    return true;
}

/* A creation is left to its first write, if that can still come: its deadline is short. */
static void hold_for_name(struct deferred *d, struct request *r, enum deferred_need need,
                          request_fn *again)
{
    if (need == DEFERRED_CHANGE && !(d->is_creation && deferred_is_waiting(state_of(d))))
        hold_and_commit(d, r, &d->held, again);
    else
        hold(d, r, &d->held, again);
}

/* The opener's other threads race with it like other processes: they must see no empty value. */
static bool hold_holders_read(struct request *r, const struct inode *inode, request_fn *again)
{
    struct deferred *d = inode->pending;
    while (d && deferred_has_failed(state_of(d)))
        d = d->next;
    if (!d)
        return false;
    if (holder_ask(r, inode, again))
        return true;
    if (r->holder != HOLDER_YES)
        return false;
    hold(d, r, &d->held, again);
    commit_alone(d);
    return true;
}

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino, request_fn *again)
{
    const struct inode *inode = r->replays ? NULL : inode_find(r->mount, ino);
    if (!inode) /* as for every directory */
        return need == DEFERRED_CHANGE && deferred_hold_name(r, need, ino, "", again);
    if (need == DEFERRED_CONTENT && hold_holders_read(r, inode, again))
        return true;
    for (struct deferred *d = inode->pending; d; d = d->next) {
        if (need == DEFERRED_CHANGE && hold_change(d, r, again))
            return true;
        if (must_wait(d, r, need)) {
            hold(d, r, &d->held, again);
            return true;
        }
    }
    return false;
}

bool deferred_hold_name(struct request *r, enum deferred_need need, uint64_t parent,
                        const char *name, request_fn *again)
{
    struct map_link *link = r->replays ? NULL : map_find(&r->mount->creations, parent);
    for (; link; link = map_next(link)) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if ((*name == '\0' || strcmp(d->name, name) == 0) && must_wait(d, r, need)) {
            hold_for_name(d, r, need, again);
            return true;
        }
    }
    return false;
}

bool deferred_hold_paths(struct request *r, enum deferred_need need, deferred_may_name_fn *may_name,
                         request_fn *again)
{
    list_for_each_entry (struct deferred, d, &r->mount->pending, of_mount) {
        if (must_wait(d, r, need) &&
            (d->duty == DUTY_LEAVING || may_name(r, d->is_creation ? d->name : NULL, d->handle))) {
            hold_for_name(d, r, need, again);
            return true;
        }
    }
    return false;
}

struct handle *deferred_next(const struct mount *m, const struct handle *after)
{
    const struct list_link *link =
        after ? list_next(&m->pending, &after->deferred->of_mount) : list_first(&m->pending);
    return link ? list_entry(link, struct deferred, of_mount)->handle : NULL;
}

void deferred_precede_unlocks(struct handle *handle)
{
    handle->deferred->precedes_unlocks = true;
}

struct deferred_horizon deferred_horizon(const struct mount *m)
{
    return (struct deferred_horizon){.handle_id = m->handle_counter, .asked_us = clock_mono_us()};
}

static struct deferred *first_within(const struct mount *m, struct deferred_horizon horizon)
{
    list_for_each_entry (struct deferred, d, &m->pending, of_mount)
        if ((d->precedes_unlocks || d->duty == DUTY_LEAVING) &&
            d->handle->id.key <= horizon.handle_id && precedes(d, horizon.asked_us))
            return d;
    return NULL;
}

bool deferred_hold_all(struct request *r, struct deferred_horizon horizon, request_fn *again)
{
    struct deferred *d = first_within(r->mount, horizon);
    if (d)
        hold_and_commit(d, r, &d->held, again);
    return d != NULL;
}

bool deferred_await_all(struct mount *m, struct deferred_horizon horizon, struct waiter *waiter)
{
    struct deferred *d = first_within(m, horizon);
    if (!d)
        return false;
    waiters_add(&d->held, waiter);
    commit_alone(d);
    return true;
}

const struct store_attr *deferred_attributes(struct mount *m, uint64_t ino, bool *may_exist)
{
    const struct inode *inode = inode_find(m, ino);
    const struct deferred *d = inode ? inode->pending : NULL;
    bool creates = d && d->is_creation;
    if (may_exist)
        *may_exist = !creates || deferred_is_in_doubt(state_of(d));
    return creates ? &d->attr : NULL;
}

bool deferred_hides_content(const struct inode *inode)
{
    const struct deferred *d = inode->pending;
    while (d && (d->is_creation || is_overtaken(d)))
        d = d->next;
    return d != NULL;
}

bool deferred_commits_other(const struct handle *handle)
{
    const struct deferred *d = handle->inode->pending;
    while (d && (d->handle == handle || !deferred_is_committing(state_of(d))))
        d = d->next;
    return d != NULL;
}

/* ---- A write ---- */

static void carry(struct deferred *d, struct command *command)
{
    begin_commit(d);
    if (!d->is_creation) {
        command->flags |= COMMAND_TRUNCATE;
        return;
    }
    struct command write = *command;
    *command = creation_command(d);
    command->flags |= write.flags | COMMAND_WITH_DATA;
    command->offset = write.offset;
    command->data = write.data;
    command->data_bytes = write.data_bytes;
}

bool deferred_hold_write(struct request *r, struct command *command, request_fn *again)
{
    struct handle *handle = r->handle;
    struct deferred *own = handle->deferred;
    if (own && deferred_is_in_doubt(state_of(own))) {
        hold_and_commit(own, r, &own->held, again);
        return true;
    }
    if (own && deferred_is_committing(state_of(own))) {
        hold(own, r, &own->held, again); /* if that fails, the write carries it */
        return true;
    }
    if (own && is_overtaken(own))
        drop(own);
    bool empties = handle->deferred || rewrite_write_empties(handle, command);
    for (struct deferred *d = handle->inode->pending; d; d = d->next)
        if (d->handle != handle && (d->is_creation || !empties) && hold_change(d, r, again))
            return true;
    if (handle->deferred)
        carry(handle->deferred, command);
    return false;
}

void deferred_note_paged(const struct inode *inode)
{
    for (struct deferred *d = inode->pending; d; d = d->next)
        d->is_paged = true;
}

bool deferred_hold_writeback(struct request *r, request_fn *again)
{
    for (struct deferred *d = r->handle->inode->pending; d; d = d->next)
        if (d->is_paged && hold_change(d, r, again))
            return true;
    return false;
}

struct inode *deferred_begin_emptying(struct handle *handle)
{
    handle->inode->emptying++;
    return inode_get(handle->mount, handle->inode->link.key);
}

void deferred_end_emptying(struct inode *inode, const struct handle *handle, int status,
                           const struct store_result *result)
{
    if (status == 0)
        overtake_others(handle, result->attr.version);
    if (--inode->emptying == 0)
        waiters_resume(&inode->behind_emptying, 0);
    inode_put(inode);
}

/* A write whose claim was queued carries it again later. EFBIG says nothing about the open. */
void deferred_written(struct handle *handle, int status)
{
    struct deferred *d = handle->deferred;
    if (status != -EFBIG && d->duty == DUTY_OWED)
        d->duty = DUTY_REPORTED;
    finish_commit(d, d->duty == DUTY_OWED ? DEFERRED_ON_WAIT : event_of(status), 0);
}

/* ---- fsync, close ---- */

bool deferred_hold_commit(struct request *r, request_fn *again)
{
    struct deferred *d = r->handle->deferred;
    if (d)
        hold_and_commit(d, r, &d->needing, again);
    return d != NULL;
}

bool deferred_concerns_close(const struct handle *handle)
{
    return handle->deferred && handle->deferred->duty == DUTY_OWED;
}

static void release(struct deferred *d)
{
    if (!deferred_is_committing(state_of(d)))
        d->if_version = d->version;
    d->duty = DUTY_LEAVING;
    commit_alone(d);
}

void deferred_release(struct handle *handle)
{
    if (deferred_concerns_close(handle) && (handle->flushed || handle->deferred->is_creation))
        release(handle->deferred);
    else
        deferred_abandon(handle);
}

void deferred_abandon(struct handle *handle)
{
    if (deferred_is_committing(handle->deferred_state)) {
        release(handle->deferred);
        return;
    }
    if (handle->deferred)
        drop(handle->deferred);
    close_handle(handle);
}

static struct deferred *any_waiting_creation(struct mount *m)
{
    list_for_each_entry (struct deferred, d, &m->pending, of_mount)
        if (d->is_creation && deferred_is_waiting(state_of(d)))
            return d;
    return NULL;
}

void deferred_commit_creations(struct mount *m)
{
    struct deferred *d;
    while ((d = any_waiting_creation(m)))
        commit_alone(d);
}

/* ---- A restart in place ---- */

static void save(const struct deferred *d, struct handover *h)
{
    struct handover_deferred record = {.handle = d->handle->id.key,
                                       .failed = deferred_has_failed(state_of(d)),
                                       .unreported =
                                           deferred_has_failed(state_of(d)) && d->duty == DUTY_OWED,
                                       .never_applied = state_of(d) == DEFERRED_FAILED,
                                       .lease = d->lease,
                                       .version = d->version,
                                       .uid = d->caller.uid,
                                       .gid = d->caller.gid,
                                       .group_count = d->caller.group_count,
                                       .capabilities = d->caller.capabilities,
                                       .is_creation = d->is_creation,
                                       .parent = d->creation.key,
                                       .mode = d->mode,
                                       .attr = handover_attr_save(&d->attr)};
    assert(!deferred_is_committing(state_of(d)));
    caller_save_ids(record.mapped_uids, &d->caller.mapped_uids);
    caller_save_ids(record.mapped_gids, &d->caller.mapped_gids);
    handover_add(h, HANDOVER_DEFERRED, record);
    handover_add_data(h, d->caller.groups, d->caller.group_count * sizeof(uint32_t));
    handover_add_data(h, d->name, strlen(d->name));
}

void deferred_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->handles, of_mount)
        if (handle->deferred)
            save(handle->deferred, h);
}

static void restore(struct handle *handle, const struct handover_deferred *record, const char *data)
{
    size_t group_bytes = record->group_count * sizeof(uint32_t);
    const struct store_attr attr = handover_attr_restore(&record->attr);
    struct command_caller caller = {
        .uid = (uint32_t)record->uid,
        .gid = (uint32_t)record->gid,
        .group_count = (uint16_t)record->group_count,
        .groups = group_bytes ? memcpy(memory_alloc(group_bytes), data, group_bytes) : NULL,
        .capabilities = (uint32_t)record->capabilities};
    caller_restore_ids(&caller.mapped_uids, record->mapped_uids);
    caller_restore_ids(&caller.mapped_gids, record->mapped_gids);
    if (record->is_creation)
        deferred_creation(handle, record->parent, data + group_bytes, (uint32_t)record->mode,
                          &caller, &attr);
    else
        add(handle, &caller, TIMER_STRETCHED_1_S);
    struct deferred *d = handle->deferred;
    d->lease = record->lease;
    d->version = record->version;
    d->is_paged = true; /* perhaps */
    if (record->failed) {
        step(d, DEFERRED_ON_COMMIT);
        step(d, record->never_applied ? DEFERRED_ON_FAILURE : DEFERRED_ON_TIMEOUT);
    }
    if (record->failed && !record->unreported) {
        d->duty = DUTY_REPORTED;
        timer_stop(&d->deadline);
    }
}

void deferred_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_deferred record;
    handover_for_each (cursor, h, HANDOVER_DEFERRED, record)
        restore(handle_find(m, record.handle), &record, cursor.data);
}
