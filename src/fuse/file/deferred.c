/* SPDX-License-Identifier: MIT */
/*
 * deferred.c - the life of a pending truncation or creation.
 *
 * The handle's first WRITE carries it, or it is committed alone. states.h has its states.
 *
 * It is committed alone by fsync, a lock call, the last close, a holder's read, any other change of
 * the inode by this node, and a deadline: 20 ms for a creation, for which lookups of its name wait,
 * and 1 s for a truncation, which stays hidden from other processes. Deadlines expire only once the
 * requests that came before have been read (timer.h), or a node that was stopped would show an
 * empty file while the write waits. For the same reason a truncation's deadline is put off while
 * the node has no leader, or another rewrite's write holds the inode's lock.
 *
 * A truncation takes effect at some moment between its open and its close. If another one has
 * emptied the file since the open, that moment was just before: it is *overtaken*, and dropped.
 * Otherwise `exec 3> f` would destroy a later value a second after it was written. Other changes
 * overtake nothing: `: > log` empties the log beside an appender. Only if close(2) has returned
 * already, because the last one could not be recognized, must it yield to every later change.
 *
 * A creation says the number that the kernel was told. If another node has made the name meanwhile,
 * the command acts on that file, and our number becomes an alias of it.
 *
 * A commit that failed (EROFS, EINTR: nothing happened; ETIMEDOUT: unknown; or refused when it was
 * applied) leaves the change FAILED: no timer runs, no request waits, the handle's next write
 * carries it again, and close drops it, unless no request has reported the failure. Carrying it
 * again after ETIMEDOUT is safe, because what timed out never lands after a later change of this
 * node.
 *
 * An inode may have several pending truncations, each carried by its own handle's write. A pending
 * creation's inode has nothing else. A change that is being committed is freed only by its result.
 */
#include "fuse/file/deferred.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/holder.h"
#include "fuse/file/stream.h"
#include "fuse/file/submit.h"
#include "store/apply/permit.h"
#include "store/handover_attr.h"

struct deferred {
    struct handle *handle;
    struct deferred *next; /* on the same inode */
    struct timer deadline;
    struct list_link of_mount; /* once it is released */
    struct list held;
    uint64_t lease; /* of this node's locks, when the file was opened */
    struct command_caller caller;
    uint64_t version; /* a truncation's: what its open found */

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
    assert(list_is_empty(&d->held) && state_of(d) == DEFERRED_NONE);
    unlink_from_inode(d);
    d->handle->deferred = NULL;
    timer_stop(&d->deadline);
    if (list_is_linked(&d->of_mount))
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

/* Its open(2) may have failed: see deferred_release(). */
static bool may_be_refused(const struct deferred *d)
{
    return d->is_creation && state_of(d) == DEFERRED_CLOSING && !d->handle->flushed;
}

static struct command creation_command(const struct deferred *d)
{
    bool truncates = (d->handle->flags & O_TRUNC) && !may_be_refused(d);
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

/* With local reads the open has passed no barrier, so what looks later may have been earlier. */
static bool is_overtaken(const struct deferred *d)
{
    return !d->is_creation && !d->handle->mount->notifier.caches_names &&
           d->handle->inode->emptied_version > d->version;
}

/* False: it is being committed already. */
static bool begin_commit(struct deferred *d, enum deferred_event event)
{
    bool begun = deferred_is_committing(state_of(d));
    step(d, event);
    assert(deferred_is_committing(state_of(d)));
    if (begun)
        return false;
    timer_stop(&d->deadline);
    d->queued_ms = 0;
    d->handle->mount->running++;
    return true;
}

/* Alone or carried. A write whose claim was queued carries the change again later. */
static void finish_commit(struct deferred *d, int status)
{
    struct handle *handle = d->handle;
    struct mount *m = handle->mount;
    struct list held;
    bool released = state_of(d) == DEFERRED_CLOSING;
    waiters_move(&d->held, &held);
    step(d, status == 0 ? DEFERRED_ON_SUCCESS : DEFERRED_ON_FAILURE);
    if (state_of(d) == DEFERRED_NONE)
        remove_and_free(d);
    states_check(handle);
    if (released)
        close_handle(handle);
    waiters_resume(&held, status == REWRITES_QUEUED ? 0 : status);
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
    d->next = handle->inode->pending;
    handle->inode->pending = d;
}

/* ---- Alone ---- */

static void finish_alone(struct deferred *d, int status, const struct store_result *result)
{
    bool yielded = result && d->if_version && result->attr.size_bytes > 0;
    rewrite_emptied(d->handle, d->claims, status, yielded ? NULL : result);
    if (status != REWRITES_QUEUED) {
        finish_commit(d, status);
        return;
    }
    struct list held; /* lookups of a creation's name need not wait for a truncation */
    waiters_move(&d->held, &held);
    rewrite_await_turn(d->handle, &d->turn);
    waiters_resume(&held, 0);
}

static void on_alone(void *ctx, int status, const struct store_result *result)
{
    struct deferred *d = ctx;
    /* Without O_TRUNC nothing was checked yet. If the loop cannot tell, the next write is. */
    if (is_found(d, status, result) && !(d->handle->flags & O_TRUNC) &&
        store_access(d->handle->mount->store, &d->caller, &result->attr, PERMIT_WRITE) != 0)
        status = -EACCES;
    deferred_follow(d->handle, status, result);
    finish_alone(d, status, result);
}

/* The fence comes first, so that a holder hears of its lost lock even if it was overtaken. */
static void send_unless_fenced(void *ctx, int status)
{
    struct deferred *d = ctx;
    struct mount *m = d->handle->mount;
    if (status < 0 || is_overtaken(d)) {
        finish_commit(d, status);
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
    if (!may_be_refused(d))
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
        finish_commit(d, -ETIMEDOUT);
    else
        send_alone(d);
}

/* If it ends at once, the requests that it holds have gone on afterwards. */
static void commit_alone(struct deferred *d, enum deferred_event event)
{
    if (begin_commit(d, event))
        send_alone(d);
}

/*
 * Whether the handle's write may have been called, and cannot reach us: the kernel sends one WRITE
 * of an inode at a time, and asks questions first that wait for a leader.
 */
static bool is_write_delayed(const struct deferred *d)
{
    const struct backend *backend = d->handle->mount->backend;
    const struct inode *inode = d->handle->inode;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode)
        if (h->rewriter.writing || deferred_is_committing(h->deferred_state))
            return true;
    return !list_is_empty(&inode->claims) || !backend->has_leader(backend->ctx);
}

static void on_deadline(struct timer *timer)
{
    struct deferred *d = map_entry(timer, struct deferred, deadline);
    bool delayed = !d->is_creation && is_write_delayed(d);
    if (!delayed && state_of(d) == DEFERRED_WAITING) {
        commit_alone(d, DEFERRED_ON_DEADLINE);
        return;
    }
    step(d, delayed ? DEFERRED_ON_POSTPONE : DEFERRED_ON_DEADLINE);
    timer_start(&d->handle->mount->timers, &d->deadline, TIMER_STRETCHED_1_S);
}

/* ---- Waiting ---- */

static void hold(struct deferred *d, struct request *r, request_fn *again)
{
    if (d->is_creation)
        request_park(r, &d->held, again);
    else /* a truncation may be queued behind other nodes' rewrites */
        request_park_in_line(r, &d->held, &d->handle->inode->progress, again);
}

/* `needs_it`: the request fails if the commit does. */
static void hold_and_commit(struct deferred *d, struct request *r, bool needs_it, request_fn *again)
{
    hold(d, r, again);
    r->fails_with_wait = needs_it;
    commit_alone(d, needs_it ? DEFERRED_ON_NEED : DEFERRED_ON_PUSH);
}

static bool must_wait(const struct deferred *d, enum deferred_need need)
{
    if (deferred_has_failed(state_of(d)))
        return need == DEFERRED_CHANGE && d->is_creation;
    return state_of(d) == DEFERRED_CLOSING || need == DEFERRED_CHANGE ||
           (need == DEFERRED_LOOK && d->is_creation);
}

static struct deferred *find_awaited(const struct inode *inode, enum deferred_need need)
{
    struct deferred *d = inode->pending;
    while (d && !must_wait(d, need))
        d = d->next;
    return d;
}

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino, request_fn *again)
{
    const struct inode *inode = r->replays ? NULL : inode_find(r->mount, ino);
    if (!inode || !find_awaited(inode, DEFERRED_CHANGE))
        return false;
    if (need == DEFERRED_CONTENT && holder_ask(r, inode, again))
        return true;
    /* The opener's other threads race with it like other processes: they must see no empty value.
     */
    if (need == DEFERRED_CONTENT && r->holder == HOLDER_YES)
        need = DEFERRED_CHANGE;
    struct deferred *d = find_awaited(inode, need);
    if (!d)
        return false;
    if (need == DEFERRED_CHANGE)
        hold_and_commit(d, r, d->is_creation, again);
    else
        hold(d, r, again);
    return true;
}

bool deferred_hold_name(struct request *r, uint64_t parent, const char *name, request_fn *again)
{
    struct map_link *link = r->replays ? NULL : map_find(&r->mount->creations, parent);
    for (; link; link = map_next(link)) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if ((*name == '\0' || strcmp(d->name, name) == 0) && must_wait(d, DEFERRED_LOOK)) {
            hold(d, r, again);
            return true;
        }
    }
    return false;
}

bool deferred_hold_paths(struct request *r, deferred_may_name_fn *may_name, request_fn *again)
{
    struct deferred *awaited =
        list_entry(list_first(&r->mount->released), struct deferred, of_mount);
    if (!awaited && r->mount->creations.count == 0)
        return false;
    map_for_each (link, &r->mount->creations) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if (!awaited && must_wait(d, DEFERRED_LOOK) && may_name(r, d->name, d->attr.ino))
            awaited = d;
    }
    if (awaited)
        hold(awaited, r, again);
    return awaited != NULL;
}

bool deferred_shows(struct mount *m, uint64_t ino, struct store_attr *attr)
{
    const struct inode *inode = inode_find(m, ino);
    if (!inode || !inode->pending || !inode->pending->is_creation)
        return false;
    *attr = inode->pending->attr;
    return true;
}

/* ---- A write ---- */

/*
 * Whether a write of this handle must wait for a pending change. A rewrite does not wait for
 * another handle's truncation: committed first, that would only empty the file once more.
 */
static bool is_in_the_way(const struct handle *handle, const struct deferred *d)
{
    if (d == handle->deferred)
        return deferred_is_committing(state_of(d));
    bool empties = handle->deferred || rewrite_has_turn(handle->rewriter.state);
    return !(empties && !d->is_creation) && must_wait(d, DEFERRED_CHANGE);
}

static void carry(struct deferred *d, struct command *command)
{
    begin_commit(d, DEFERRED_ON_NEED);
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
    struct deferred *d = handle->inode->pending, *own = handle->deferred;
    while (d && !is_in_the_way(handle, d))
        d = d->next;
    if (d) {
        /* Its own change it can carry, if that fails. */
        hold_and_commit(d, r, d->is_creation && d != own, again);
        return true;
    }
    bool starts_value = command->offset == 0 && !(command->flags & COMMAND_APPEND);
    if (own && !starts_value && is_overtaken(own)) {
        step(own, DEFERRED_ON_DROP);
        remove_and_free(own);
    }
    if (handle->deferred)
        carry(handle->deferred, command);
    return false;
}

void deferred_written(struct handle *handle, int status)
{
    finish_commit(handle->deferred, status);
}

/* ---- fsync, close ---- */

bool deferred_hold_commit(struct request *r, request_fn *again)
{
    struct deferred *d = r->handle->deferred;
    if (!d)
        return false;
    hold_and_commit(d, r, true, again);
    return true;
}

bool deferred_concerns_close(const struct handle *handle)
{
    return handle->deferred && handle->deferred_state != DEFERRED_FAILED;
}

static void release(struct deferred *d)
{
    if (!deferred_is_committing(state_of(d)))
        d->if_version = d->version;
    list_push_front(&d->handle->mount->released, &d->of_mount);
    commit_alone(d, DEFERRED_ON_RELEASE);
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
    struct deferred *d = handle->deferred;
    struct list held;
    list_init(&held);
    if (deferred_is_committing(handle->deferred_state)) {
        release(d);
        return;
    }
    if (d) {
        waiters_move(&d->held, &held);
        step(d, DEFERRED_ON_DROP);
        remove_and_free(d);
    }
    close_handle(handle);
    waiters_resume(&held, 0);
}

/* Some change that waits for its write, or NULL. */
static struct deferred *any_waiting(struct mount *m)
{
    list_for_each_entry (struct handle, handle, &m->handles, of_mount)
        if (deferred_is_waiting(handle->deferred_state))
            return handle->deferred;
    return NULL;
}

void deferred_commit_all(struct mount *m)
{
    struct deferred *d;
    while ((d = any_waiting(m)))
        commit_alone(d, DEFERRED_ON_PUSH);
}

/* ---- A restart in place ---- */

static void save(const struct deferred *d, struct handover *h)
{
    struct handover_deferred record = {.handle = d->handle->id.key,
                                       .failed = deferred_has_failed(state_of(d)),
                                       .unreported = state_of(d) == DEFERRED_UNREPORTED,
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
    if (record->failed) {
        step(d, record->unreported ? DEFERRED_ON_PUSH : DEFERRED_ON_NEED);
        step(d, DEFERRED_ON_FAILURE);
        timer_stop(&d->deadline);
    }
}

void deferred_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_deferred record;
    handover_for_each (cursor, h, HANDOVER_DEFERRED, record)
        restore(handle_find(m, record.handle), &record, cursor.data);
}
