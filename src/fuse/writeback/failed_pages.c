/* SPDX-License-Identifier: MIT */
#include "fuse/writeback/failed_pages.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "base/memory.h"
#include "base/report.h"
#include "fuse/fence/fenced_handles.h"
#include "fuse/fence/layer.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/pages/coherence.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/writeback/byte_overlay.h"
#include "fuse/writeback/layer.h"
#include "fuse/writeback/mappers.h"

enum { ROUND_COMMANDS = 32, LONGEST_RETRY_S = 16 };

/* Only a round frees it, so it may be empty for a moment. */
struct retained_file {
    struct list_link link; /* in retained.files */
    struct inode *inode;   /* a reference */
    struct byte_overlay bytes;
    struct mappers mappers;
    uint64_t mark;         /* of the oldest of them (fence/resend_rules.h) */
    bool has_lease;        /* they were stored while this node held a lock */
    bool is_due;           /* for a round */
    bool was_dropped;      /* and nothing was retained since */
    bool has_grown;        /* since the last round sent its commands, or those were refused */
    bool is_acknowledged;  /* some of the bytes */
    struct array guards;   /* of those: inode numbers (failed_pages.h) */
    struct list waiters;   /* for the next round */
    struct list strangers; /* waiters for any round, who lose nothing if the bytes are dropped */
};

static void on_timer(struct timer *timer);

void failed_pages_init(struct failed_pages *retained)
{
    *retained = (struct failed_pages){.timer.expired = on_timer};
    list_init(&retained->files);
}

/* ---- A file's bytes ---- */

static void make_due(struct retained_file *f)
{
    struct mount *m = f->inode->mount;
    f->is_due = true;
    if (m->writeback->failed_pages.state != RETAINED_IDLE)
        return;
    m->writeback->failed_pages.state = RETAINED_DUE;
    m->running++;
    timer_start(m->timers, &m->writeback->failed_pages.timer, TIMER_NOW);
}

static void remove_bytes(struct retained_file *f, uint64_t start, uint64_t end)
{
    struct failed_pages *all = &f->inode->mount->writeback->failed_pages;
    if (start >= end || byte_overlay_count(&f->bytes) == 0)
        return;
    all->memory_bytes -= f->bytes.memory_bytes;
    byte_overlay_remove(&f->bytes, start, end);
    all->memory_bytes += f->bytes.memory_bytes;
    all->removals++;
    if (byte_overlay_count(&f->bytes) > 0)
        return;
    list_for_each_entry (struct handle, h, &f->inode->handles, of_inode) {
        h->writeback.has_unlocked_retained = false;
        handle_record(h);
    }
    f->is_acknowledged = false;
    array_free(&f->guards);
    mappers_clear(&f->mappers);
    make_due(f);
}

/* Truncations by transactions and by other nodes are known only from the changes of the tree. */
static void follow_truncations(struct retained_file *f)
{
    remove_bytes(f, atomic_exchange(&f->inode->writeback.least_size, UINT64_MAX), UINT64_MAX);
}

/* NULL if the inode has no retained bytes, or is NULL itself. */
static struct retained_file *find(const struct inode *inode)
{
    struct retained_file *f = inode ? inode->writeback.retained : NULL;
    if (f)
        follow_truncations(f);
    return f && byte_overlay_count(&f->bytes) > 0 ? f : NULL;
}

/* ---- Dropping ---- */

/* A process that has opened shared memory may have seen the holder's lock, and trusts it for that.
 */
static bool relies_on_bytes(const struct handle *h)
{
    return (h->writeback.has_unlocked_retained && !h->released) || lock_owner_any_through(h) ||
           (h->inode->shared_memory && mappers_may_use(h) && !h->flushed);
}

static void release_lost_locks(struct retained_file *f)
{
    struct mount *m = f->inode->mount;
    if (!f->mappers.has_lost_locks)
        return;
    f->mappers.has_lost_locks = false;
    report_warn("the mapping of inode %" PRIu64 " has lost changes: its lock holders get EIO until "
                "they close their locked files",
                f->inode->link.key);
    fenced_handles_find(m);
    failed_pages_commit_all(m); /* which drops what the scan fences */
    held_locks_release_lost(m);
}

/* Those that have locked since the writeback have seen the bytes, too. */
static void fence_holders(struct retained_file *f)
{
    mappers_find(&f->mappers);
    mappers_fence(&f->mappers);
    list_for_each_entry (struct handle, h, &f->inode->handles, of_inode) {
        if (relies_on_bytes(h)) {
            fence_lose(h);
            lock_owner_record(h);
            f->mappers.has_lost_locks = true;
        }
    }
}

static void discard(struct retained_file *f)
{
    remove_bytes(f, 0, UINT64_MAX);
    mappers_clear(&f->mappers);
    make_due(f);
    notify_drop_pages_later(f->inode->mount, f->inode->link.key);
}

static void drop(struct inode *inode, const char *why)
{
    struct retained_file *f = inode->writeback.retained;
    static thread_local uint64_t reported_us; /* a fenced process may store for ever */
    if (!fence_refuses_pages(inode) || report_is_due(&reported_us))
        report_warn("changes to the mapping of inode %" PRIu64 " are lost because %s",
                    inode->link.key, why);
    if (!inode->mount->leaving) /* else the next daemon fences them */
        fence_holders(f);
    f->was_dropped = true;
    discard(f);
    release_lost_locks(f);
}

void failed_pages_drop(struct inode *inode, const char *why)
{
    if (find(inode))
        drop(inode, why);
}

void failed_pages_drop_all(struct mount *m, const char *why)
{
    list_for_each_entry (const struct retained_file, f, &m->writeback->failed_pages.files, link)
        failed_pages_drop(f->inode, why);
}

static bool has_guard(const struct retained_file *f, uint64_t ino)
{
    const uint64_t *all = (const void *)f->guards.data;
    for (size_t i = 0; i < f->guards.bytes / sizeof(*all); i++)
        if (all[i] == ino)
            return true;
    return false;
}

void failed_pages_note_taken(struct mount *m, uint64_t ino)
{
    list_for_each_entry (const struct retained_file, f, &m->writeback->failed_pages.files, link)
        if (f->inode->link.key == ino || mappers_have_lock_on(&f->mappers, ino) ||
            has_guard(f, ino))
            failed_pages_drop(f->inode, "another node has taken their lock");
}

static void keep_bound(struct failed_pages *all)
{
    while (all->memory_bytes > RETAINED_MAX_BYTES) {
        const struct retained_file *largest = NULL;
        list_for_each_entry (const struct retained_file, f, &all->files, link)
            if (!largest || f->bytes.memory_bytes > largest->bytes.memory_bytes)
                largest = f;
        assert(largest);
        drop(largest->inode, "too many pages cannot be written back");
    }
}

/* Why the bytes must never be committed, or NULL. */
static const char *find_obstacle(const struct retained_file *f)
{
    if (!f->has_lease && !f->is_acknowledged)
        return "they cannot be written back";
    if (f->has_lease && f->mark <= f->inode->mount->locks->ended_mark)
        return "the lock lease has ended";
    if (fence_refuses_pages(f->inode) || !resend_rules_allow_file(f->inode, f->mark))
        return "a process that has lost a lock has the file open";
    return NULL;
}

/* ---- Writeback ---- */

void failed_pages_watch(struct request *r)
{
    const struct held_locks *held = r->mount->locks;
    if (lock_has_owners(&r->handle->inode->lock) || held->holders || held->local)
        request_keep_data(r);
}

static bool may_be_mapped(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (mappers_may_use(h))
            return true;
    return false;
}

static void on_mappers_decided(struct mappers *mappers)
{
    struct retained_file *f = map_entry(mappers, struct retained_file, mappers);
    struct failed_pages *all = &f->inode->mount->writeback->failed_pages;
    if (!find(f->inode) || (mappers->locks.count == 0 && !f->is_acknowledged)) {
        discard(f);
    } else if (!all->has_warned) {
        all->has_warned = true;
        report_warn("mapped pages of inode %" PRIu64 " cannot be written back: %s. They are kept "
                    "in memory, and written as soon as possible",
                    f->inode->link.key, strerror(-all->error));
    }
    release_lost_locks(f);
}

static struct retained_file *add_file(struct inode *inode)
{
    struct mount *m = inode->mount;
    struct failed_pages *all = &m->writeback->failed_pages;
    struct retained_file *f = memory_alloc(sizeof(*f));
    *f = (struct retained_file){.inode = inode_get(m, inode->link.key),
                                .mappers = {.inode = inode, .decided = on_mappers_decided}};
    map_init(&f->mappers.locks);
    list_init(&f->waiters);
    list_init(&f->strangers);
    if (list_is_empty(&all->files)) {
        all->has_warned = false;
        all->retry_s = 1;
        all->idle_s = 0;
        if (all->state == RETAINED_IDLE)
            timer_start(m->timers, &all->timer, TIMER_STRETCHED_1_S);
    }
    list_push_back(&all->files, &f->link);
    return inode->writeback.retained = f;
}

/* Bytes that a later write has replaced are skipped, as by the writeback itself. */
static void put_bytes(struct retained_file *f, const struct request *r)
{
    struct failed_pages *all = &r->mount->writeback->failed_pages;
    const uint64_t end = r->offset + r->bytes;
    follow_truncations(f);
    all->memory_bytes -= f->bytes.memory_bytes;
    for (struct extent part = {r->offset, r->offset}; part.end < end;) {
        part = coherence_next_part(r, (struct extent){part.end, end});
        byte_overlay_put(&f->bytes, part.start, (const char *)r->kept + (part.start - r->offset),
                         part.end - part.start);
    }
    all->memory_bytes += f->bytes.memory_bytes;
    f->has_grown = true;
    f->was_dropped = false;
}

/* Without r->kept the stores came before the lock. */
void failed_pages_retain(struct request *r)
{
    struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    if (r->handle->cache_number != inode->cache_number) /* fence/second_inode.h */
        return;
    if (!r->kept || !may_be_mapped(inode)) {
        notify_drop_pages_later(m, r->nodeid); /* they hold what was never written */
        return;
    }
    const struct retained_file *earlier = find(inode);
    const uint64_t mark =
        earlier && earlier->mark < r->fencing.loss_mark ? earlier->mark : r->fencing.loss_mark;
    /* Their holder may have gone, while its UNLOCK waits. */
    const bool keeps_lease =
        earlier && earlier->has_lease && (earlier->is_acknowledged || request_is_detached(r));
    m->writeback->failed_pages.error = request_is_detached(r) ? -ETIMEDOUT : r->status;
    struct retained_file *f =
        inode->writeback.retained ? inode->writeback.retained : add_file(inode);
    f->mark = mark;
    f->has_lease = r->fencing.lease || held_locks_lease(m->locks) || keeps_lease;
    put_bytes(f, r);
    f->is_acknowledged |= request_is_detached(r);
    const char *obstacle = find_obstacle(f);
    mappers_find(&f->mappers);
    if (obstacle && (f->mappers.locks.count || f->is_acknowledged))
        drop(inode, obstacle);
    else if (f->mappers.inquiries == 0)
        on_mappers_decided(&f->mappers);
    keep_bound(&m->writeback->failed_pages);
}

bool failed_pages_has_room(const struct request *r)
{
    return r->handle->cache_number == r->handle->inode->cache_number &&
           may_be_mapped(r->handle->inode) &&
           r->mount->writeback->failed_pages.memory_bytes + 2 * r->bytes <= RETAINED_MAX_BYTES;
}

/* One that has kept no data has sent all of it that is left to write. */
static void take_data_from_command(struct request *r)
{
    struct command write;
    uint32_t groups[COMMAND_MAX_GROUPS];
    const struct buf *encoded = r->change->command;
    if (!command_decode(&write, groups, encoded->data, encoded->bytes))
        report_fatal("assertion failed: a writeback's command is invalid");
    r->offset = write.offset;
    r->data = write.data;
    r->bytes = write.data_bytes;
    request_keep_data(r);
}

void failed_pages_acknowledge(struct request *r, const uint64_t *guards, size_t count)
{
    const struct inode *inode = r->handle->inode;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        h->writeback.has_unlocked_retained |= mappers_may_use(h);
        handle_record(h);
    }
    request_detach(r, 0);
    if (!r->kept)
        take_data_from_command(r);
    request_cancel(r); /* which ends in failed_pages_retain() */
    struct retained_file *f = find(inode);
    for (size_t i = 0; f && i < count; i++)
        if (!has_guard(f, guards[i]))
            array_append(&f->guards, &guards[i], sizeof(guards[i]));
}

/* ---- Reads and changes ---- */

bool failed_pages_concerns(const struct request *r)
{
    return find(r->handle->inode) && !nodeid_is_local(r->nodeid);
}

bool failed_pages_read(struct request *r, uint64_t removals)
{
    if (r->status == 0 && failed_pages_concerns(r))
        byte_overlay_read(&r->handle->inode->writeback.retained->bytes, r->offset, r->out,
                          r->result.bytes);
    return r->status < 0 || removals == r->mount->writeback->failed_pages.removals;
}

static struct extent extent_changed(const struct command *change, uint64_t size_bytes)
{
    switch (command_content(change)) {
    case COMMAND_WRITES:
        if (change->flags & COMMAND_TRUNCATE)
            return (struct extent){0, UINT64_MAX};
        if (change->flags & COMMAND_APPEND)
            return (struct extent){size_bytes - change->data_bytes, size_bytes};
        return (struct extent){change->offset, change->offset + change->data_bytes};
    case COMMAND_ALLOCATES:
        if (change->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
            return (struct extent){change->offset, change->offset + change->size};
        break;
    case COMMAND_RESIZES:
        return (struct extent){size_bytes, UINT64_MAX};
    case COMMAND_KEEPS_CONTENT:
        break;
    }
    return (struct extent){0};
}

/* A piece that is split costs more than before. */
void failed_pages_supersede(struct mount *m, const struct buf *command,
                            const struct store_result *result)
{
    struct command change;
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct retained_file *f =
        m->writeback->failed_pages.memory_bytes ? find(inode_find(m, result->attr.ino)) : NULL;
    if (!f || !command_decode(&change, groups, command->data, command->bytes))
        return;
    const struct extent changed = extent_changed(&change, result->attr.size_bytes);
    remove_bytes(f, changed.start, changed.end);
    keep_bound(&m->writeback->failed_pages);
}

/* ---- Rounds ---- */

static struct retained_file *find_due(const struct failed_pages *all)
{
    list_for_each_entry (struct retained_file, f, &all->files, link)
        if (f->is_due)
            return f;
    return NULL;
}

static void free_file(struct retained_file *f, struct list *waiters)
{
    list_splice(waiters, &f->waiters);
    list_remove(&f->link);
    f->inode->writeback.retained = NULL;
    inode_put(f->inode);
    assert(f->mappers.locks.count == 0);
    map_close(&f->mappers.locks);
    memory_free(f);
}

static void note_outcome(struct failed_pages *all, struct retained_file *f)
{
    if (all->status == 0) {
        if (!f->has_grown) /* else the next round sends them again */
            remove_bytes(f, 0, all->end);
        f->is_due = true;
        return;
    }
    all->error = all->status;
    if (all->retry_s < LONGEST_RETRY_S && !submit_is_outage(all->status))
        all->retry_s *= 2;
    if (f->inode->mount->leaving)
        failed_pages_drop(f->inode, "the node stops, and they cannot be written back");
}

/* The files take turns. */
static void end_round(struct mount *m)
{
    struct failed_pages *all = &m->writeback->failed_pages;
    struct retained_file *f = all->file;
    note_outcome(all, f);
    all->file = NULL;
    list_remove(&f->link);
    list_push_back(&all->files, &f->link);
    const int status = f->was_dropped ? -EIO : all->status;
    const int strangers_status = f->was_dropped ? 0 : all->status;
    struct list strangers;
    list_init(&strangers);
    waiters_move(&f->strangers, &strangers);
    if (!find(f->inode) && f->mappers.inquiries == 0)
        free_file(f, &all->waiters);
    waiters_resume(&all->waiters, status);
    waiters_resume(&strangers, strangers_status);
    submit_resume(m);
    if (find_due(all)) {
        all->state = RETAINED_DUE;
        timer_start(m->timers, &all->timer, TIMER_NOW);
        return;
    }
    all->state = RETAINED_IDLE;
    all->idle_s = 0;
    if (!list_is_empty(&all->files))
        timer_start(m->timers, &all->timer, TIMER_STRETCHED_1_S);
    mount_ran(m);
}

static void on_sent(void *ctx, int status, const struct store_result *result)
{
    struct mount *m = ctx;
    struct failed_pages *all = &m->writeback->failed_pages;
    if (result && result->status == -EOWNERDEAD)
        all->file->has_grown = true; /* they are dropped by now, or go under the next number */
    else if (status < 0)
        all->status = result && submit_is_outage(status) ? -EIO : status;
    if (--all->unanswered == 0)
        end_round(m);
}

static void send_piece(struct mount *m, const struct retained_file *f,
                       const struct byte_overlay_piece *piece)
{
    const struct command write = {.op = COMMAND_WRITE,
                                  .caller.uid = COMMAND_NO_USER,
                                  .ino = f->inode->link.key,
                                  .offset = piece->start,
                                  .data = piece->data,
                                  .data_bytes = (uint32_t)(piece->end - piece->start)};
    const struct submit_options options = {.target = f->inode->orphan ? SUBMIT_ORPHAN
                                                                      : SUBMIT_TREE_OR_ORPHAN,
                                           .lease = f->has_lease ? m->locks->lease : 0,
                                           .passed_fence = true,
                                           .ignores_pause = true};
    m->writeback->failed_pages.end = piece->end;
    m->writeback->failed_pages.unanswered++;
    rewrite_note_plain_change(m, write.ino, NULL);
    submit_change(m, &write, &options, on_sent, m);
}

static void send_round(struct mount *m, struct retained_file *f)
{
    struct failed_pages *all = &m->writeback->failed_pages;
    all->state = RETAINED_SENDING;
    all->unanswered = 1; /* so that the round outlives this loop */
    f->has_grown = false;
    size_t bytes = 0;
    for (size_t i = 0; i < byte_overlay_count(&f->bytes) && i < ROUND_COMMANDS &&
                       bytes < COMMAND_DATA_BYTES && all->status == 0;
         i++) {
        const struct byte_overlay_piece *piece = byte_overlay_piece(&f->bytes, i);
        bytes += piece->end - piece->start;
        send_piece(m, f, piece);
    }
    on_sent(m, 0, NULL);
}

static void on_paused(struct waiter *waiter, int status)
{
    (void)status;
    struct mount *m = map_entry(waiter, struct writeback_layer, failed_pages.pause)->mount;
    struct retained_file *f = m->writeback->failed_pages.file;
    if (find(f->inode) && (fence_await_scans(m, waiter) || submit_pause(m, waiter)))
        return;
    const char *obstacle = find_obstacle(f);
    if (obstacle)
        failed_pages_drop(f->inode, obstacle);
    send_round(m, f);
}

static void begin_round(struct failed_pages *all)
{
    struct retained_file *f = all->file = find_due(all);
    assert(f);
    f->is_due = false;
    waiters_move(&f->waiters, &all->waiters);
    all->state = RETAINED_PAUSING;
    all->status = 0;
    all->end = 0;
    all->pause.resume = on_paused;
    on_paused(&all->pause, 0);
}

/* Without a leader a round would only hold other changes up. */
static void on_timer(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct writeback_layer, failed_pages.timer)->mount;
    struct failed_pages *all = &m->writeback->failed_pages;
    if (all->state == RETAINED_DUE)
        begin_round(all);
    else if (++all->idle_s >= all->retry_s && m->backend->has_leader(m->backend->ctx))
        failed_pages_commit_all(m);
    else
        timer_start(m->timers, timer, TIMER_STRETCHED_1_S);
}

/* ---- Waiting for a commit ---- */

void failed_pages_commit_all(struct mount *m)
{
    list_for_each_entry (struct retained_file, f, &m->writeback->failed_pages.files, link)
        make_due(f);
}

static bool keeps_shared_memory(const struct inode *inode)
{
    const struct lock_owner *o = inode ? lock_first_owner(&inode->lock) : NULL;
    while (o && !o->replicated)
        o = o->next;
    return o && inode->shared_memory;
}

/* Where the release of this lock has to wait, or NULL. *ino: for which file. */
static struct list *queue_of_release(struct mount *m, const struct command *lock, uint64_t *ino)
{
    if (m->writeback->failed_pages.memory_bytes == 0 ||
        keeps_shared_memory(inode_find(m, lock->ino)))
        return NULL;
    list_for_each_entry (struct retained_file, f, &m->writeback->failed_pages.files, link) {
        *ino = f->inode->link.key;
        const bool precedes_all = f->is_acknowledged && !f->inode->shared_memory;
        const enum mapper_verdict verdict =
            *ino == lock->ino ? MAPPER_CONFIRMED : mappers_verdict(&f->mappers, lock);
        if ((verdict == MAPPER_STRANGER && !precedes_all) || !find(f->inode))
            continue;
        if (verdict == MAPPER_UNDECIDED)
            return &m->fencing->fence.waiting;
        make_due(f);
        return verdict == MAPPER_STRANGER ? &f->strangers : &f->waiters;
    }
    return NULL;
}

bool failed_pages_await(struct mount *m, const struct command *lock, struct waiter *waiter,
                        uint64_t *ino)
{
    struct list *queue = queue_of_release(m, lock, ino);
    if (queue)
        waiters_add(queue, waiter);
    return queue != NULL;
}

bool failed_pages_hold(struct request *r)
{
    if (!failed_pages_concerns(r))
        return false;
    make_due(r->handle->inode->writeback.retained);
    request_park(r, &r->handle->inode->writeback.retained->waiters, flow_retry);
    r->fails_with_wait = true;
    return true;
}

void failed_pages_note_unlock(struct handle *handle)
{
    if (find(handle->inode))
        handle->writeback.has_unlocked_retained = true;
    handle_record(handle);
}

int failed_pages_error(const struct mount *m)
{
    const struct failed_pages *all = &m->writeback->failed_pages;
    const bool is_settled = all->state == RETAINED_IDLE && m->fencing->fence.scans == 0;
    return is_settled && !list_is_empty(&all->files) ? all->error : 0;
}
