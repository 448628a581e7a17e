/* SPDX-License-Identifier: MIT */
/*
 * query_waits.c - what queries, fsync and unlocks wait for.
 *
 * On the writer, names and attributes show accepted changes (store/predict/overlay.h). A query that
 * needs more of an inode waits until its last change has landed. A direct read does not, unless it
 * meets another descriptor's rewrite or a removed file (queued_edits.h). On other nodes a query
 * recalls the delegation of its inode's volume. That is the directory's for a LOOKUP or a listing,
 * so neither waits in the volume's parent.
 *
 * These never wait: statfs, .raft/local, snapshots, reads that go on without a quorum, and those
 * of recall_exemptions.h.
 */
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/delegation.h"
#include "fuse/buffer/lock_recalls.h"
#include "fuse/buffer/loss.h"
#include "fuse/buffer/loss_jobs.h"
#include "fuse/buffer/loss_paths.h"
#include "fuse/buffer/loss_processes.h"
#include "fuse/buffer/queued_edits.h"
#include "fuse/buffer/recall_exemptions.h"
#include "fuse/buffer/recall_wait.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/opcodes.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/request/fallback.h"
#include "store/buffering/buffering.h"
#include "store/predict/overlay.h"

#define OWN_XATTRS "user.raftfs."

/* ---- The request's volume ---- */

static void find_volume(uv_work_t *work)
{
    struct request *r = work->data;
    buffer_find_volume(r->mount->store, r->buffering.ino, &r->buffering.volume);
}

static void on_volume_found(uv_work_t *work)
{
    struct request *r = work->data;
    r->query.may_wait = false;
    r->then(r);
}

/* False: a thread that may wait finds it, and `then` runs afterwards. */
static bool has_volume(struct request *r, request_fn *then)
{
    r->buffering.ino = inode_resolve(r->mount, r->nodeid);
    if (buffer_find_volume(r->mount->store, r->buffering.ino, &r->buffering.volume))
        return true;
    request_keep_data(r);
    r->then = then;
    r->query.may_wait = true;
    r->query.job = (struct query_job){
        .work.data = r, .lane = QUERY_LANE_NAMES, .run = find_volume, .done = on_volume_found};
    query_lanes_submit(&r->mount->requests->query_lanes, &r->query.job);
    return false;
}

/* As recall_await(), for r->buffering.horizon. */
static int await_horizon(const struct request *r)
{
    struct buffer *b = r->mount->buffer;
    const struct buffer_wait *wait = &r->buffering;
    struct delegation *d = delegation_find(b, wait->volume);
    int status = d ? delegation_await(d, wait->horizon) : 0;
    if (wait->volume == BUFFER_ANY_VOLUME)
        status = delegation_await_all(b, wait->horizon);
    const bool is_overdue = status > 0 && clock_mono_us() >= wait->began_us + buffer_timeout_us(b);
    return is_overdue ? -ETIMEDOUT : status;
}

static void set_horizon(struct request *r, uint64_t horizon)
{
    r->buffering.horizon = horizon;
    r->buffering.began_us = clock_mono_us();
}

/* ---- Queries ---- */

/* Whether it shows the caller anything that a change could outdate. */
static bool looks(const struct request *r)
{
    return opcode_of(r->opcode)->reads != OPCODE_READS_NOTHING && r->opcode != FUSE_READLINK;
}

/* The barrier of a lock request is also for the lease, of which a delegation says nothing. */
bool buffer_is_current(const struct request *r)
{
    const struct buffer *b = r->mount->buffer;
    uint32_t volume;
    if (!b->slots || !(looks(r) || r->opcode == FUSE_WRITE) || nodeid_tree(r->nodeid) ||
        nodeid_is_own(r->nodeid) || name_is_dots(r->name))
        return false;
    buffer_find_volume(r->mount->store, inode_resolve(r->mount, r->nodeid), &volume);
    const struct delegation *d = delegation_find(b, volume);
    return d && delegation_is_trusted(d);
}

static bool truncates(const struct request *r)
{
    return r->opcode == FUSE_OPEN && (r->fi.flags & O_TRUNC);
}

/* The `seq` of the change that has to land before the store can answer; or 0. */
static uint64_t needed_change(const struct request *r)
{
    struct store_attr attr = {0};
    if (r->buffering.is_write || r->buffering.uses_queue)
        return 0;
    const uint64_t last = overlay_number(r->mount->store, r->buffering.ino, &attr);
    switch (r->opcode) {
    case FUSE_OPEN: /* a truncation needs the true version, and a removed file its orphan */
        return truncates(r) || attr.nlink == 0 ? last : 0;
    case FUSE_GETXATTR: /* the revision, and the last change */
        return strncmp(r->name, OWN_XATTRS, strlen(OWN_XATTRS)) == 0 ? last : 0;
    default:
        return opcode_of(r->opcode)->reads == OPCODE_READS_CONTENT ? last : 0;
    }
}

/* A rewrite is waited for as usual, unless it can only be that of the reader's own descriptor. */
static bool can_use_queue(const struct request *r, struct store_attr *attr)
{
    if (!r->buffering.may_use_queue || !overlay_number(r->mount->store, r->buffering.ino, attr))
        return false;
    const bool is_only_writer = handle_writes(r->handle) && r->handle->inode->opens == 1;
    return attr->nlink > 0 && (!attr->rewriting || is_only_writer);
}

/* The query may have missed a batch that has been removed since. */
bool buffer_complete_read(struct request *r, size_t wanted_bytes)
{
    const struct buffer *b = r->mount->buffer;
    if (r->buffering.removed_batches != b->removed_batches || !can_use_queue(r, &r->result.attr))
        return false;
    const size_t bytes = min_of(wanted_bytes, excess_of(r->result.attr.size_bytes, r->offset));
    if (bytes > r->result.bytes)
        memset((char *)r->out + r->result.bytes, 0, bytes - r->result.bytes);
    r->result.bytes = bytes;
    queued_edits_replay(&delegation_find(b, r->buffering.volume)->queue, r->buffering.ino,
                        r->offset, bytes, r->out);
    return true;
}

static bool is_linearizable(const struct mount *m)
{
    return !m->cache->notifier.caches_names || m->locks->holders;
}

static bool must_recall(const struct request *r)
{
    const struct store_buffering known = store_get_buffering(r->mount->store, r->buffering.volume);
    return known.running.number != known.own.number &&
           ((looks(r) && is_linearizable(r->mount)) || r->buffering.is_write);
}

static bool is_unknown_handle(const struct request *r)
{
    return r->opcode == FUSE_LOOKUP && r->buffering.volume == BUFFER_ANY_VOLUME &&
           strcmp(r->name, ".") == 0 && is_linearizable(r->mount);
}

/* It has changed nothing, so a planned stop does not fail it. */
static void reply_unless_left(struct request *r, int status)
{
    if (status != -ETIMEDOUT || !request_leave_to_successor(r))
        request_reply(r, status);
}

static bool may_defer(const struct request *r)
{
    return r->opcode == FUSE_CREATE || truncates(r);
}

/* The change that an open defers has no caller that could be examined. */
static int check_open(const struct request *r)
{
    struct buffer *b = r->mount->buffer;
    if (may_defer(r) && loss_check_change(b, r->buffering.volume, r->caller, NULL) < 0)
        return -EIO;
    const bool writes = may_defer(r) || (r->opcode == FUSE_OPEN && handle_writes(r->handle));
    return writes ? loss_paths_check(b, r->buffering.volume, r->caller, r->since_us) : 0;
}

/* An open is judged last, since the changes that it has waited for may be lost. */
static void end_waits(struct request *r)
{
    struct buffer *b = r->mount->buffer;
    if (may_defer(r) && loss_awaits_verdict(b, r->buffering.volume, r->caller)) {
        request_park(r, &b->waiters, end_waits);
        return;
    }
    if (r->opcode == FUSE_LOOKUP)
        loss_paths_note_lookup(b, r->caller);
    const int status = check_open(r);
    if (status < 0)
        request_reply(r, status);
    else
        r->buffering.then(r);
}

/* A read that falls back never waits, and never omits a change that has returned on this node. */
static void await_changes(struct request *r)
{
    const bool falls_back = fallback_is_active(r->mount) && !truncates(r) && !r->buffering.is_write;
    /* A LOOKUP still finds directories, and a write fails as a change. */
    const bool goes_on = r->opcode == FUSE_LOOKUP || r->buffering.is_write;
    int status = await_horizon(r);
    if (status > 0 && falls_back)
        status = -ETIMEDOUT;
    else if (status == 0 && !falls_back && must_recall(r))
        status = recall_await(r->mount->buffer, r, &r->buffering);
    r->is_unreached = status < 0;
    if (status > 0)
        request_park(r, &r->mount->buffer->waiters, await_changes);
    else if (status < 0 && !goes_on)
        reply_unless_left(r, status);
    else if (status == 0 || !request_leave_to_successor(r))
        end_waits(r);
}

static void begin_query(struct request *r)
{
    struct delegation *d = delegation_find(r->mount->buffer, r->buffering.volume);
    if (d && !delegation_is_trusted(d)) /* a queue that is lost must not show any more */
        delegation_observe(d);
    if (r->caching.cached_at)
        lock_recalls_note_query(r);
    const bool has_queue = d && d->queue.count && d->predictor;
    r->buffering.uses_queue = has_queue && can_use_queue(r, &(struct store_attr){0}) &&
                              delegation_is_trusted(d) && !fallback_is_active(r->mount);
    r->buffering.removed_batches = r->mount->buffer->removed_batches;
    if (has_queue && r->opcode == FUSE_STATFS)
        r->ino = d->row.root; /* the inode may not have landed */
    r->buffering.horizon = has_queue ? queue_horizon_of(&d->queue, needed_change(r)) : 0;
    if (!has_queue && !(d && r->opcode == FUSE_STATFS))
        r->buffering.horizon = delegation_inherited_horizon(r->mount->buffer, r->buffering.volume);
    if (r->buffering.horizon)
        set_horizon(r, r->buffering.horizon);
    if (!r->buffering.horizon && must_recall(r) && !fallback_is_active(r->mount))
        recall_exemptions_decide(r, await_changes);
    else if (!r->buffering.horizon && is_unknown_handle(r) && !fallback_is_active(r->mount))
        recall_maker(r);
    else
        await_changes(r);
}

bool buffer_hold_query(struct request *r, request_fn *then)
{
    r->buffering.uses_queue = false;
    if (!buffer_is_active(r->mount->buffer) && !store_has_delegations(r->mount->store) &&
        !(r->caching.cached_at && store_has_buffered_volumes(r->mount->store)))
        return false;
    if (r->nodeid == STORE_ROOT_INO || nodeid_tree(r->nodeid) || nodeid_is_own(r->nodeid) ||
        r->replays || r->is_unreached || r->opcode == FUSE_GETLK || size_refresh_is_own(r))
        return false;
    r->buffering.then = then;
    if (has_volume(r, begin_query))
        begin_query(r);
    return true;
}

/* ---- fsync and unlocks ---- */

static void reply_synced(struct request *r)
{
    request_reply(r, loss_check_sync(r, r->buffering.volume));
}

/* A file that an inherited queue creates has a volume only once that has landed. */
static void await_durability(struct request *r)
{
    const int status = await_horizon(r);
    if (status > 0 || loss_awaits_verdict(r->mount->buffer, r->buffering.volume, r->caller))
        request_park(r, &r->mount->buffer->waiters, await_durability);
    else if (status < 0)
        reply_unless_left(r, status);
    else if (r->buffering.volume != BUFFER_ANY_VOLUME || has_volume(r, reply_synced))
        reply_synced(r);
}

static void await_all_volumes(struct request *r)
{
    struct buffer *b = r->mount->buffer;
    const int status = await_horizon(r);
    if (status > 0)
        request_park(r, &b->waiters, await_all_volumes);
    else
        reply_unless_left(r, loss_follows_open(r->handle) ? -EIO : status);
}

void buffer_sync_all(struct request *r)
{
    r->buffering.volume = BUFFER_ANY_VOLUME;
    set_horizon(r, r->mount->buffer->accepted);
    await_all_volumes(r);
}

void buffer_sync(struct request *r)
{
    const struct buffer *b = r->mount->buffer;
    if (!buffer_is_active(b) || nodeid_tree(r->nodeid) || nodeid_is_own(r->nodeid)) {
        request_reply(r, 0);
        return;
    }
    set_horizon(r, b->accepted);
    if (has_volume(r, await_durability))
        await_durability(r);
}

/* buffer_check_unlock() cannot wait for the disk. */
bool buffer_hold_unlock(struct request *r)
{
    struct buffer *b = r->mount->buffer;
    if (!b->losses || !loss_hears_of_unlock(r))
        return false;
    if (!r->buffering.ino && !nodeid_is_own(r->nodeid) && !has_volume(r, flow_retry))
        return true;
    if (!loss_jobs_await(b, BUFFER_ANY_VOLUME, r->caller))
        return false;
    request_park(r, &b->waiters, flow_retry);
    return true;
}

int buffer_check_unlock(struct request *r, bool has_landed)
{
    const struct buffer *b = r->mount->buffer;
    uint32_t volume = r->buffering.volume;
    if (!has_landed && b->queued_bytes)
        return -ETIMEDOUT;
    if (!b->losses || nodeid_is_own(r->nodeid))
        return 0;
    /* If the volume is unknown, an old handle may be another volume's. */
    const bool is_found =
        (r->buffering.ino && volume != BUFFER_ANY_VOLUME) ||
        buffer_find_volume(r->mount->store, inode_resolve(r->mount, r->nodeid), &volume);
    return loss_check_unlock(r, volume,
                             is_found || fence_is_lost(&r->handle->fence) ? r->handle : NULL,
                             fence_is_lost(&r->handle->fence));
}

/* A daemon that crashes during an unlock has forgotten the lock, so the next finds none lost. */
static void reply_unlocked(struct request *r)
{
    const struct handle *handle = r->handle;
    const bool may_be_repeated =
        handle->id.key <= r->mount->counters.handle_at_takeover && loss_follows_open(handle);
    request_reply(r, loss_check_unlock(r, r->buffering.volume, handle,
                                       fence_is_lost(&handle->fence) || may_be_repeated));
}

static void await_unlock(struct request *r)
{
    struct buffer *b = r->mount->buffer;
    const int status = await_horizon(r);
    if (status > 0 || loss_processes_are_unknown(b))
        request_park(r, &b->waiters, await_unlock);
    else if (status < 0 || !b->losses || nodeid_is_own(r->nodeid))
        reply_unless_left(r, status);
    else if (has_volume(r, reply_unlocked))
        reply_unlocked(r);
}

/* The unlocks of special files and of SQLite's WAL mode promise nothing. */
void buffer_unlock_nothing(struct request *r)
{
    const bool promises = !nodeid_is_own(r->nodeid) && !r->handle->inode->shared_memory;
    r->buffering.volume = BUFFER_ANY_VOLUME;
    set_horizon(r, promises ? r->mount->buffer->accepted : 0);
    await_unlock(r);
}

/* ---- Transactions ---- */

bool buffer_has_losses(const struct mount *m)
{
    return m->buffer->losses;
}

static void check_volumes(struct request *r)
{
    const struct buf *volumes = r->result.value;
    if (loss_awaits_verdict(r->mount->buffer, BUFFER_ANY_VOLUME, r->caller)) {
        request_park(r, &r->mount->buffer->waiters, check_volumes);
        return;
    }
    r->status = r->buffering.volume ? loss_check_removal(r->mount->buffer, r->caller, nullptr) : 0;
    if (r->status < 0 && r->result.attr.mode)
        loss_jobs_note_removal(r->mount->buffer, &r->result.attr);
    for (uint32_t at = 0, volume; volumes && r->status == 0 && at < volumes->bytes;
         at += sizeof(volume)) {
        memcpy(&volume, volumes->data + at, sizeof(volume));
        r->status = loss_check_change(r->mount->buffer, volume, r->caller, NULL);
    }
    flow_resume(r);
}

void buffer_check_transaction(struct request *r, bool removes)
{
    r->buffering = (struct buffer_wait){.volume = removes ? BUFFER_ANY_VOLUME : 0};
    check_volumes(r);
}
