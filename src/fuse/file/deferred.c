/* SPDX-License-Identifier: MIT */
/*
 * deferred.c - the life of a pending truncation or creation.
 *
 *     open ──> WAITING ── the handle's first WRITE carries it ──> COMMITTING ── applied ──> gone
 *                 │                                                │   ^  ^
 *                 └── alone: fsync, FLUSH, RELEASE, a deadline,    │   │  │
 *                     SETATTR, a WRITE of another handle ──────────┼───┘  │
 *                                                                  v      │
 *                                    RELEASE: gone <── KEPT <── failed    │
 *                                                       └── the handle's next WRITE, fsync;
 *                                                           for a creation, any change
 *
 * Deadlines: a creation is committed alone 20 ms after the open, a truncation after 1 s; both only
 * once the requests that came before have been read (timer.h), or a node that was stopped would
 * show an empty file while the write waits.
 *
 * Committed alone, a truncation carries the version that was met at open and does nothing if that
 * has changed, so that it never destroys a later write. Then it was *overtaken*, and is KEPT:
 * `echo` that was stalled must replace the other value, not mix with it. For the same reason a file
 * that was truncated before its write came is EMPTIED: the handle's first write empties it once
 * more. Unless it appends, or begins elsewhere than at 0, or comes after an fsync or another change
 * by this node: those take what is there into account.
 *
 * A creation says the number that the kernel was told. If another node has made the name meanwhile,
 * the command acts on that file, and our number becomes an alias of it.
 *
 * A LOOKUP or OPEN of a file whose truncation is pending waits for 10 to 20 ms, and then sees what
 * was there before: the truncation stays *hidden*. FLUSH commits if its caller has no other
 * descriptor that writes to the file. Where /proc does not tell, RELEASE commits, but close(2) does
 * not wait for that, and the next LOOKUP may be read first: that is what looks wait for.
 *
 * A commit that failed (EROFS, EINTR: nothing happened; ETIMEDOUT: unknown; or refused when it was
 * applied) leaves the change KEPT: no timer runs, no request waits, the handle's next write carries
 * it again, and close drops it. Carrying it again after ETIMEDOUT is safe, because what timed out
 * never lands after a later change of this node.
 *
 * An inode may have several pending truncations (the second open came when the first was hidden).
 * Each is carried by its own handle's write. A local file system would empty the file twice first
 * and could then mix the two values; here `echo` in two shells is two commands, each whole. A
 * pending creation's inode has nothing else. A change that is COMMITTING is freed by nothing but
 * its completion.
 */
#include "fuse/file/deferred.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/memory.h"
#include "fuse/nodeid.h"
#include "fuse/request/caller.h"
#include "store/apply/permit.h"

enum state { WAITING, COMMITTING, KEPT, EMPTIED };

struct deferred {
    struct handle *handle;
    struct deferred *next;    /* on the same inode */
    struct map_link creation; /* in mount->creations, by parent */
    bool is_creation;
    enum state state;
    bool released;  /* the handle is closed: every look waits for the commit */
    bool unwritten; /* committed because no write came */
    bool overtaken; /* committed alone, it did nothing */
    struct timer look;
    struct timer deadline;
    struct request *held;
    uint64_t lease; /* of this node's locks, when the file was opened */

    uint64_t version;       /* a truncation's */
    struct store_attr attr; /* the rest a creation's */
    uint32_t mode;
    struct command_caller caller;
    char name[NAME_MAX + 1];
    uint16_t command_flags;

    struct backend_change change; /* when committed alone */
    uv_work_t work;               /* then, if the file has left the tree */
    int orphan_status;
};

static void on_look_timer(struct timer *timer);
static void on_deadline_timer(struct timer *timer);

/* ---- The lists ---- */

static struct deferred *add(struct handle *handle)
{
    struct deferred *d = memory_zalloc(sizeof(*d));
    d->handle = handle;
    d->lease = held_locks_lease(&handle->mount->locks);
    d->look.expired = on_look_timer;
    d->deadline.expired = on_deadline_timer;
    d->look.behind_requests = d->deadline.behind_requests = true;
    d->next = handle->inode->pending;
    handle->inode->pending = d;
    handle->deferred = d;
    return d;
}

static void stop_timers(struct deferred *d)
{
    timer_stop(&d->look);
    timer_stop(&d->deadline);
}

/* Its requests have been taken off. */
static void remove_and_free(struct deferred *d)
{
    assert(!d->held);
    struct deferred **at = &d->handle->inode->pending;
    while (*at != d)
        at = &(*at)->next;
    *at = d->next;
    d->handle->deferred = NULL;
    stop_timers(d);
    if (d->is_creation)
        map_remove(&d->handle->mount->creations, &d->creation);
    caller_close(&d->caller);
    memory_free(d);
}

static void hold(struct deferred *d, struct request *r, request_fn *again)
{
    request_keep_data(r);
    r->then = again;
    r->commit_status = 0;
    r->next_held = d->held;
    d->held = r;
}

/* All of them: what they waited for has come. */
static struct request *take_held(struct deferred *d)
{
    struct request *held = d->held;
    d->held = NULL;
    for (struct request *r = held; r; r = r->next_held)
        r->waited = false;
    return held;
}

/* Those who have been here for a whole turn of the timer; the others have by the next one. */
static struct request *take_waited(struct deferred *d)
{
    struct request *taken = NULL;
    for (struct request **at = &d->held; *at;) {
        struct request *r = *at;
        if (r->waited) {
            *at = r->next_held;
            r->next_held = taken;
            taken = r;
        } else {
            r->waited = true;
            at = &r->next_held;
        }
    }
    return taken;
}

/* Lets requests go on. */
static void resume(struct request *held)
{
    while (held) {
        struct request *r = held;
        held = r->next_held;
        if (r->fail_with_commit && r->commit_status < 0)
            request_reply(r, r->commit_status);
        else
            r->then(r);
    }
}

/* ---- Commits ---- */

static void begin_commit(struct deferred *d, bool unwritten)
{
    assert(d->state != COMMITTING);
    d->state = COMMITTING;
    d->unwritten = unwritten;
    timer_stop(&d->deadline);
    d->handle->mount->running++;
}

static struct command creation_command(const struct deferred *d)
{
    return (struct command){.op = COMMAND_CREATE,
                            .flags = d->command_flags,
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
                            .flags = d->caller.uid ? COMMAND_KILL_SUID : 0,
                            .caller = d->caller,
                            .ino = handle_ino(d->handle),
                            .set = COMMAND_SET_SIZE,
                            .if_version = d->version};
}

/* Whether another node had made the file that was to be created. */
static bool is_found(const struct deferred *d, const struct store_result *result)
{
    return d->is_creation && result->attr.ino != d->attr.ino;
}

/* Whether the first write, which has not come yet, is to replace what is there then. */
static bool empties_for_write(const struct deferred *d)
{
    bool truncates = !d->is_creation || (d->command_flags & COMMAND_TRUNCATE);
    return truncates && d->unwritten && !d->released;
}

/* A commit is over, alone or carried: who waits goes on, and a released handle is closed. */
static void finish_commit(struct deferred *d, int status, const struct store_result *result)
{
    struct handle *handle = d->handle;
    struct mount *m = handle->mount;
    assert(d->state == COMMITTING);
    struct request *held = take_held(d);
    for (struct request *r = held; r; r = r->next_held)
        r->commit_status = status;
    bool released = d->released;
    uint64_t alias_of = 0;
    if (status == 0 && is_found(d, result))
        alias_of = result->attr.ino;
    bool emptied = status == 0 && !d->overtaken && empties_for_write(d);
    if ((status == 0 && !d->overtaken) || released) {
        remove_and_free(d);
    } else {
        d->state = KEPT;
        d->overtaken = false;
        stop_timers(d);
    }
    if (alias_of)
        handle_make_alias(handle, alias_of);
    if (emptied)
        add(handle)->state = EMPTIED;
    if (released)
        handle_close(handle);
    resume(held);
    mount_ran(m);
}

/* ---- Alone ---- */

/* If the loop cannot tell, the next write is checked where it is applied. */
static bool may_write(const struct deferred *d, const struct store_attr *attr)
{
    return store_access(d->handle->mount->store, &d->caller, attr, PERMIT_WRITE) == 0;
}

static void finish_alone(struct deferred *d, int status, const struct store_result *result)
{
    if (status == 0 && is_found(d, result)) /* nothing was written, so nothing was checked yet */
        status = may_write(d, &result->attr) ? 0 : -EACCES;
    d->overtaken = status == 0 && !d->is_creation && result && result->attr.size_bytes > 0;
    finish_commit(d, status, result);
}

static void truncate_orphan(uv_work_t *work)
{
    struct store_attr attr;
    struct deferred *d = work->data;
    struct command command = truncation_command(d);
    d->orphan_status = store_orphan_setattr(d->handle->mount->store, &command, &attr);
}

static void on_orphan_truncated(uv_work_t *work, int status)
{
    (void)status;
    struct deferred *d = work->data;
    if (d->orphan_status == 0)
        d->handle->inode->orphan = true;
    finish_alone(d, d->orphan_status, NULL);
}

static void on_alone(struct backend_change *change, int status, const struct store_result *result)
{
    struct deferred *d = map_entry(change, struct deferred, change);
    if (status == 0)
        status = result->status;
    if (status == -EOWNERDEAD) {
        held_locks_end(d->handle->mount, d->lease);
        status = -EIO;
    }
    if (status != -ESTALE || d->is_creation) {
        finish_alone(d, status, result);
        return;
    }
    /* The file has left the tree while it was open: its private copy is truncated instead. */
    d->work.data = d;
    uv_queue_work(d->handle->mount->loop, &d->work, truncate_orphan, on_orphan_truncated);
}

static void commit_alone(struct deferred *d, bool unwritten)
{
    const struct backend *backend = d->handle->mount->backend;
    struct command command = d->is_creation ? creation_command(d) : truncation_command(d);
    command.lease = d->lease;
    struct buf *encoded = command_encode(&command);
    begin_commit(d, unwritten);
    if (!encoded) {
        finish_commit(d, -EINVAL, NULL);
        return;
    }
    d->change = (struct backend_change){.command = encoded, .done = on_alone};
    backend->change(backend->ctx, &d->change);
}

/* ---- Deadlines ---- */

static void on_look_timer(struct timer *timer)
{
    struct deferred *d = map_entry(timer, struct deferred, look);
    if (d->released)
        return; /* they wait for the commit */
    struct request *held = take_waited(d);
    if (d->held)
        timer_start(&d->handle->mount->timers, &d->look, TIMER_10_MS);
    resume(held);
}

static void on_deadline_timer(struct timer *timer)
{
    struct deferred *d = map_entry(timer, struct deferred, deadline);
    if (d->state == WAITING)
        commit_alone(d, true);
}

/* ---- Opening ---- */

void deferred_truncation(struct handle *handle, uint64_t version, uint32_t uid)
{
    struct mount *m = handle->mount;
    struct deferred *d = add(handle);
    d->version = version;
    d->caller.uid = uid;
    timer_start(&m->timers, &d->deadline, TIMER_1_S);
}

void deferred_creation(struct handle *handle, uint64_t parent, const char *name, int flags,
                       uint32_t mode, const struct command_caller *caller,
                       const struct store_attr *attr)
{
    struct mount *m = handle->mount;
    struct deferred *d = add(handle);
    d->is_creation = true;
    timer_start(&m->timers, &d->deadline, TIMER_20_MS);
    d->attr = *attr;
    d->mode = mode;
    d->caller = *caller;
    d->command_flags = flags & O_TRUNC ? COMMAND_TRUNCATE : 0;
    memcpy(d->name, name, strlen(name) + 1);
    map_insert(&m->creations, parent, &d->creation);
}

/* ---- Waiting ---- */

static bool must_wait(const struct deferred *d, enum deferred_need need, bool waited)
{
    if (d->state == EMPTIED)
        return false;
    if (d->state == KEPT)
        return need == DEFERRED_CHANGE && d->is_creation;
    if (d->released || need == DEFERRED_CHANGE)
        return true;
    return need == DEFERRED_LOOK && (d->is_creation || !waited);
}

static void hold_for(struct deferred *d, struct request *r, enum deferred_need need,
                     request_fn *again)
{
    /* A change of what is not there cannot go on. */
    r->fail_with_commit = d->is_creation && need == DEFERRED_CHANGE;
    r->waited = false;
    if (need == DEFERRED_LOOK && !d->is_creation && !timer_runs(&d->look))
        timer_start(&r->mount->timers, &d->look, TIMER_10_MS);
    hold(d, r, again);
}

/* If it fails at once, the requests that it holds have been answered afterwards. */
static void commit_now(struct deferred *d)
{
    if (d->state != COMMITTING)
        commit_alone(d, false);
}

/* Another change by this node: later writes take what is there into account. */
static void end_emptied(struct inode *inode)
{
    struct deferred *next;
    for (struct deferred *d = inode->pending; d; d = next) {
        next = d->next;
        if (d->state == EMPTIED)
            remove_and_free(d);
    }
}

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino, request_fn *again)
{
    struct inode *inode = r->repeats ? NULL : inode_find(r->mount, ino);
    struct deferred *d = inode ? inode->pending : NULL;
    while (d && !must_wait(d, need, r->waited))
        d = d->next;
    if (!d && inode && need == DEFERRED_CHANGE)
        end_emptied(inode);
    if (!d)
        return false;
    hold_for(d, r, need, again);
    if (need == DEFERRED_CHANGE)
        commit_now(d);
    return true;
}

bool deferred_hold_name(struct request *r, uint64_t parent, const char *name, request_fn *again)
{
    struct mount *m = r->mount;
    struct deferred *found = NULL;
    struct map_link *link = r->repeats ? NULL : map_find(&m->creations, parent);
    for (; link && !found; link = map_next(link)) {
        struct deferred *d = map_entry(link, struct deferred, creation);
        if ((*name == '\0' || strcmp(d->name, name) == 0) && must_wait(d, DEFERRED_LOOK, r->waited))
            found = d;
    }
    if (found)
        hold_for(found, r, DEFERRED_LOOK, again);
    return found;
}

int deferred_overlay(struct request *r, uint64_t ino, int status, struct store_attr *attr,
                     bool *unsure)
{
    struct mount *m = r->mount;
    bool truncated = false, mine = false;
    struct inode *inode = inode_find(m, ino);
    for (struct deferred *d = inode ? inode->pending : NULL; d; d = d->next) {
        if (d->is_creation && status == -ESTALE) {
            *attr = d->attr;
            status = 0;
        }
        bool hidden = !d->is_creation && d->state != EMPTIED;
        truncated = truncated || hidden;
        mine = mine || (hidden && d->handle->opener == r->caller);
    }
    if (status == 0 && mine)
        attr->size_bytes = 0;
    *unsure = status == 0 && truncated && !mine;
    return status;
}

/* ---- A write ---- */

/*
 * Whether a write of this handle must wait for a pending change. One that empties the file itself
 * does not wait for another handle's truncation: with `echo` in two shells at once, committing that
 * one first would show readers the empty file.
 */
static bool is_in_the_way(const struct handle *handle, const struct deferred *d)
{
    const struct deferred *own = handle->deferred;
    if (d == own)
        return d->state == COMMITTING;
    bool empties = own && !own->is_creation && own->state != COMMITTING;
    return !(empties && !d->is_creation) && must_wait(d, DEFERRED_CHANGE, false);
}

/* What a write of this handle must wait for, or NULL. */
static struct deferred *in_the_way(struct handle *handle)
{
    struct deferred *d = handle->inode->pending;
    while (d && !is_in_the_way(handle, d))
        d = d->next;
    return d;
}

static void carry(struct deferred *d, struct command *command)
{
    begin_commit(d, false);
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

/* Which writes end what the file was emptied for. */
static void note_write(struct handle *handle, const struct command *command)
{
    struct deferred *own = handle->deferred;
    bool begins = command->offset == 0 && !(command->flags & COMMAND_APPEND);
    if (own && own->state == EMPTIED && !begins)
        remove_and_free(own);
    if (!handle->deferred)
        end_emptied(handle->inode);
}

bool deferred_hold_write(struct request *r, struct command *command, request_fn *again)
{
    struct handle *handle = r->handle;
    note_write(handle, command);
    struct deferred *d = in_the_way(handle);
    r->carries = !d && handle->deferred;
    if (r->carries)
        carry(handle->deferred, command);
    if (!d)
        return false;
    hold_for(d, r, DEFERRED_CHANGE, again);
    if (d == handle->deferred)
        r->fail_with_commit = false; /* it will carry what could not be committed */
    commit_now(d);
    return true;
}

void deferred_written(struct handle *handle, int status, const struct store_result *result)
{
    finish_commit(handle->deferred, status, result);
}

/* ---- fsync, close ---- */

bool deferred_hold_commit(struct request *r, request_fn *then)
{
    struct deferred *d = r->handle->deferred;
    if (d && d->state == EMPTIED) { /* what the others write from now on, they write to this file */
        remove_and_free(d);
        d = NULL;
    }
    if (!d)
        return false;
    hold(d, r, then);
    r->fail_with_commit = true;
    commit_now(d);
    return true;
}

bool deferred_concerns_close(const struct handle *handle)
{
    const struct deferred *d = handle->deferred;
    return d && (d->state == WAITING || d->state == COMMITTING);
}

bool deferred_hold_close(struct request *r, request_fn *then)
{
    struct deferred *d = r->handle->deferred;
    if (!deferred_concerns_close(r->handle))
        return false;
    hold(d, r, then);
    r->fail_with_commit = true;
    if (d->state == WAITING)
        commit_alone(d, true);
    return true;
}

/* Closes the handle, unless a commit is on its way that will. */
static void close_handle(struct handle *handle, bool commit)
{
    struct deferred *d = handle->deferred;
    if (d && (d->state == COMMITTING || (d->state == WAITING && commit))) {
        d->released = true;
        commit_now(d);
        return;
    }
    struct request *held = d ? take_held(d) : NULL;
    if (d)
        remove_and_free(d);
    handle_close(handle);
    resume(held);
}

void deferred_release(struct handle *handle)
{
    close_handle(handle, true);
}

void deferred_abandon(struct handle *handle)
{
    close_handle(handle, false);
}

/* Some change that waits for its write, or NULL. */
static struct deferred *any_waiting(struct mount *m)
{
    for (struct handle *handle = m->handles; handle; handle = handle->next)
        if (handle->deferred && handle->deferred->state == WAITING)
            return handle->deferred;
    return NULL;
}

void deferred_commit_all(struct mount *m)
{
    struct deferred *d;
    while ((d = any_waiting(m)))
        commit_alone(d, false);
}
