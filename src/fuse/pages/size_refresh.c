/* SPDX-License-Identifier: MIT */
#include "fuse/pages/size_refresh.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/own_descriptor.h"
#include "fuse/caller/open_callers_file.h"
#include "fuse/caller/system_call.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/pages/layer.h"
#include "fuse/pages/mappings.h"
#include "fuse/rewrite/deferred.h"

/* Reads are held, so only a local change that runs meanwhile can discard many answers. */
enum { ASK_TRIES = 32 };

/* The work for one request. It counts as running, since it may outlive that. */
struct settling {
    struct notify_task task;
    struct list_link of_inode;
    struct inode *inode; /* a reference */
    struct list request;
    bool holds_reads;
    struct list reads;

    /* For the thread. */
    struct mount *mount;
    uint64_t nodeid;
    uint64_t asked_us; /* when the request came */
    struct store_attr attr;
    uint64_t store_bytes; /* under open_lock: the file has had no smaller size since */
    bool is_outdated;     /* under open_lock: by something that has no version */
    bool has_handle;
    bool is_for_open;
    bool must_ask;
    bool may_store;   /* if it does not ask, or does so in vain */
    bool invalidates; /* before that */
    bool may_be_read; /* before Linux 6.6, read(2) of a cached descriptor sends GETATTR too */
    bool is_exposed;  /* it has no answer of its own, or any drop of pages may discard that */
    int fd;           /* with O_PATH, or -1 */
    bool has_failed;  /* a caller with a descriptor may go by an old size */
};

/* ---- What the kernel may have (under open_lock) ---- */

/* A STORE that is under way must not undo a truncation. */
static void limit_store(struct kernel_size *k, uint64_t bytes)
{
    list_for_each_entry (struct settling, s, &k->settlings, of_inode)
        s->store_bytes = min_of(s->store_bytes, bytes);
}

static void unsettle(struct kernel_size *k, uint64_t most_bytes)
{
    k->is_unsettled = true;
    k->disturbed_us = clock_mono_us();
    k->most_bytes = max_of(k->most_bytes, most_bytes);
    list_for_each_entry (struct settling, s, &k->settlings, of_inode)
        s->is_outdated = true;
}

/* An alias has a size of its own, of which nothing is known. */
static bool is_due(const struct inode *inode, uint64_t nodeid, uint64_t version, bool has_handle)
{
    const struct kernel_size *k = &inode->pages.size;
    if (nodeid != inode->link.key)
        return has_handle;
    return k->is_unsettled && version > (has_handle ? k->settled_version : k->tried_version);
}

static bool was_left_to_answer(const struct inode *inode, uint64_t nodeid)
{
    return nodeid == inode->link.key && inode->pages.size.left_version > 0;
}

static bool has_same_access(const struct store_attr *a, const struct store_attr *b)
{
    return a->mode == b->mode && a->uid == b->uid && a->gid == b->gid;
}

/*
 * A change through an alias (file/inode.h) reaches another inode of the kernel. A write that
 * replaces the content is an ordinary one to the kernel, and lowers no size.
 */
static void note_change(struct mount *m, struct inode *inode, const struct store_change *change)
{
    debug_assert_locked(&m->files->open_lock);
    struct kernel_size *k = &inode->pages.size;
    const uint64_t bytes = change->attr.size_bytes;
    const bool shrinks_by_write = change->emptied && bytes > 0 && bytes < k->most_bytes;
    const bool is_followed = change->local && !shrinks_by_write && !k->is_unsettled &&
                             !k->has_lost_change && m->files->aliases.count == 0;
    if (shrinks_by_write ||
        (!is_followed && (k->attr.ino ? bytes != k->attr.size_bytes : change->data)))
        k->is_unsettled = true;
    if (!change->local && k->attr.ino && !has_same_access(&k->attr, &change->attr))
        k->has_other_access = true;
    if (change->data &&
        (!is_followed || change->emptied || (inode->paged && inode->pages.credits == 0)))
        k->other_version = change->attr.version;
    if (change->data && (!change->local || k->has_lost_change))
        k->has_foreign_pages = true;
    k->most_bytes = is_followed ? bytes : max_of(k->most_bytes, max_of(k->attr.size_bytes, bytes));
    k->attr = change->attr;
    k->disturbed_us = clock_mono_us();
    limit_store(k, bytes);
}

void size_refresh_note_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    pthread_mutex_lock(&m->files->open_lock);
    for (const struct store_change *change = items; change < items + count; change++) {
        bool has_size = store_change_is_of_inode(change) && change->attr.ino;
        struct inode *inode = has_size ? inode_find(m, change->ino) : NULL;
        if (inode)
            note_change(m, inode, change);
    }
    pthread_mutex_unlock(&m->files->open_lock);
}

void size_refresh_unsettle_all(struct mount *m)
{
    pthread_mutex_lock(&m->files->open_lock);
    map_for_each (link, &m->files->inodes) {
        struct kernel_size *k = &map_entry(link, struct inode, link)->pages.size;
        limit_store(k, 0);
        k->attr = (struct store_attr){0};
        unsettle(k, UINT64_MAX);
        k->has_foreign_pages = true;
        k->settled_version = k->tried_version = k->shown_version = 0;
    }
    pthread_mutex_unlock(&m->files->open_lock);
    size_push_all(m);
}

/* The kernel has taken these attributes, so it will not drop pages for their mtime. */
static void note_shown(struct kernel_size *k, const struct store_attr *attr)
{
    if (k->has_foreign_pages || attr->version <= k->shown_version)
        return;
    k->shown_version = attr->version;
    k->shown_bytes = attr->size_bytes;
}

/* The file may have been resized between the check of the caller's permission and its OPEN. */
void size_refresh_note_open(const struct request *r, const struct store_attr *attr)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    struct kernel_size *k = &r->handle->inode->pages.size;
    uint64_t told = last_walk_take(&m->pages->sizes.told, r->caller);
    if (!r->stale && notify_is_cached(m, r->nodeid))
        told = 0; /* of another file, if this walk has asked nothing */
    if (r->opcode == FUSE_OPEN && handle_writes(r->handle))
        notify_take_back_cached(m, r->nodeid); /* entry_timeouts.c */
    const bool has_missed = r->opcode == FUSE_OPEN && size_push_take_missed(r);
    bool may_be_short = false, was_missed = false;
    pthread_mutex_lock(&m->files->open_lock);
    if (!k->attr.ino) { /* otherwise it was open at all changes */
        was_missed = has_missed && !(r->fi.flags & O_TRUNC);
        r->handle->inode->pages.push.seen_bytes = told && !(r->fi.flags & O_TRUNC) ? told - 1 : 0;
        k->attr = *attr;
        k->most_bytes = max_of(k->most_bytes, attr->size_bytes);
    }
    if (!k->shown_version && (r->opcode != FUSE_OPEN || told == attr->size_bytes + 1))
        note_shown(k, attr);
    if (r->fi.flags & O_TRUNC) {
        size_push_note_answer(r->handle->inode);
        limit_store(k, 0);
        k->most_bytes = k->is_unsettled ? k->most_bytes : 0;
        /* A deferred truncation may be dropped, and other descriptors then go on. */
        may_be_short = k->attr.version > attr->version || r->handle->inode->opens > 1;
    } else if (told && r->opcode == FUSE_OPEN && told - 1 != attr->size_bytes) {
        unsettle(k, told - 1);
        may_be_short = true;
    }
    pthread_mutex_unlock(&m->files->open_lock);
    if (nodeid_is_own(r->handle->inode->link.key))
        return;
    if (may_be_short)
        size_push_later(r->handle->inode);
    else if (was_missed)
        size_push_missed(r->handle->inode, attr->size_bytes);
}

void size_refresh_note_setattr(const struct request *r)
{
    struct inode *inode = inode_find(r->mount, r->nodeid);
    if (!inode)
        return;
    pthread_mutex_lock(&r->mount->files->open_lock);
    const bool is_outdated = inode->pages.size.attr.size_bytes > r->result.attr.size_bytes;
    note_shown(&inode->pages.size, &r->result.attr);
    pthread_mutex_unlock(&r->mount->files->open_lock);
    size_push_note_answer(inode);
    if (is_outdated)
        size_push_later(inode);
}

void size_refresh_note_hidden(struct inode *inode, uint64_t bytes)
{
    pthread_mutex_lock(&inode->mount->files->open_lock);
    unsettle(&inode->pages.size, bytes);
    pthread_mutex_unlock(&inode->mount->files->open_lock);
}

/* Under open_lock. Whether only covered writes lie between the kernel's mtime and that version. */
static bool has_only_written(const struct kernel_size *k, uint64_t version)
{
    const uint64_t shown = k->shown_version;
    return shown && k->other_version <= shown && shown < version && version <= k->attr.version &&
           !k->is_unsettled;
}

/* Without pages it waits for nothing (change_invalidation.h). */
static void discard_answers(struct mount *m, uint64_t nodeid)
{
    (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, nodeid), -1, 0);
}

bool size_refresh_must_stay(struct mount *m, uint64_t nodeid, const struct store_attr *attr)
{
    const struct inode *inode = m->backend->is_read_only ? inode_find(m, nodeid) : nullptr;
    if (!inode)
        return false;
    pthread_mutex_lock(&m->files->open_lock);
    const bool has_shrunk = inode->pages.size.most_bytes > attr->size_bytes;
    const uint64_t version =
        attr->version ? attr->version : inode->pages.size.attr.version; /* listed */
    pthread_mutex_unlock(&m->files->open_lock);
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (has_shrunk && lock_is_held_or_lost(&h->lock) && lock_version_of(&h->lock) &&
            lock_version_of(&h->lock) != version + 1)
            return true;
    return false;
}

/* As size_refresh_keep_pages(). No call returns the attributes of an entry. */
static void keep_pages_at_entry(struct inode *inode)
{
    struct mount *m = inode->mount;
    const struct kernel_size *k = &inode->pages.size;
    if (!mappings_may_be_dirty(inode, inode->link.key))
        return;
    pthread_mutex_lock(&m->files->open_lock);
    const bool keeps = has_only_written(k, k->attr.version) && !k->has_other_access;
    pthread_mutex_unlock(&m->files->open_lock);
    if (keeps)
        discard_answers(m, inode->link.key);
}

void size_refresh_note_entry(struct mount *m, uint64_t nodeid, const struct store_attr *attr)
{
    struct inode *inode = inode_find(m, nodeid);
    if (inode && attr->size_bytes > 0 && deferred_hides_version(inode, attr->version))
        size_refresh_note_hidden(inode, attr->size_bytes);
    if (size_refresh_must_stay(m, nodeid, attr))
        discard_answers(m, nodeid);
    else if (inode)
        keep_pages_at_entry(inode);
}

void size_refresh_note_moved_append(const struct request *r)
{
    pthread_mutex_lock(&r->mount->files->open_lock);
    unsettle(&r->handle->inode->pages.size, r->offset + r->bytes);
    pthread_mutex_unlock(&r->mount->files->open_lock);
    size_push_now(r->handle->inode);
}

void size_refresh_note_lost_change(const struct request *r)
{
    struct kernel_size *k = &r->handle->inode->pages.size;
    pthread_mutex_lock(&r->mount->files->open_lock);
    k->has_lost_change = true;
    unsettle(k, UINT64_MAX); /* it may have been a truncation, and be applied already */
    pthread_mutex_unlock(&r->mount->files->open_lock);
}

/* ---- The thread ---- */

static void grow(struct settling *s)
{
    struct mount *m = s->mount;
    if (s->invalidates)
        (void)fuse_lowlevel_notify_inval_inode(m->session, epoch_kernel_id(m, s->nodeid), 0, 0);
    pthread_mutex_lock(&m->files->open_lock);
    const uint64_t bytes = s->store_bytes;
    pthread_mutex_unlock(&m->files->open_lock);
    if (bytes > 0)
        size_push_send(m, s->nodeid, bytes);
}

static int look(int fd, int sync, struct statx *st)
{
    return statx(fd, "", AT_EMPTY_PATH | sync, STATX_SIZE | STATX_CTIME, st);
}

static int64_t ctime_of(const struct statx *st)
{
    return st->stx_ctime.tv_sec * INT64_C(1000000000) + st->stx_ctime.tv_nsec;
}

/* Each change has another ctime, but a later one need not have a greater. */
static bool ask_until_taken(int fd, const struct store_attr *attr)
{
    struct statx kept, answer;
    int64_t ctime_ns = attr->ctime_ns;
    uint64_t bytes = attr->size_bytes;
    for (int tries = 0; look(fd, AT_STATX_DONT_SYNC, &kept) == 0; tries++) {
        if (ctime_of(&kept) == ctime_ns && kept.stx_size == bytes)
            return true;
        if (tries == ASK_TRIES || look(fd, AT_STATX_FORCE_SYNC, &answer) < 0)
            break;
        ctime_ns = ctime_of(&answer);
        bytes = answer.stx_size;
    }
    return false;
}

static void close_file(struct settling *s)
{
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}

/* Under open_lock. */
static void note_settled(struct kernel_size *k, const struct settling *s, bool was_taken)
{
    k->tried_version = max_of(k->tried_version, s->attr.version);
    if (s->has_failed || (s->must_ask && !was_taken && !s->has_handle))
        return;
    k->settled_version = max_of(k->settled_version, s->attr.version);
    if (k->attr.version > s->attr.version || (k->attr.ino && !has_same_access(&k->attr, &s->attr)))
        return;
    k->attr = s->attr;
    k->most_bytes = s->attr.size_bytes;
    k->is_unsettled = k->has_other_access = false;
}

/* Under open_lock. */
static void note_left(struct kernel_size *k, const struct settling *s, bool was_taken)
{
    if (!was_taken && !s->may_store)
        k->left_version = max_of(k->left_version, s->attr.version);
    else if (!s->is_outdated && s->attr.version >= k->left_version)
        k->left_version = 0;
}

/*
 * Whether the kernel will take the request's own answer. After a change, an invalidation or an
 * older answer may be on its way, and any direct read may be by AIO.
 */
static bool is_answer_safe(const struct settling *s)
{
    const uint64_t rest_us = s->inode->pages.size.disturbed_us + stretched(REVOCATION_RECENT_US);
    return s->fd < 0 && !s->is_exposed && s->asked_us >= rest_us;
}

static void settle(struct settling *s)
{
    debug_assert_thread("sizes");
    struct mount *m = s->mount;
    m->pages->sizes.asker = gettid();
    const bool was_taken = s->fd >= 0 && ask_until_taken(s->fd, &s->attr);
    if (!was_taken && s->may_store)
        grow(s);
    s->has_failed = !was_taken && s->must_ask && s->has_handle && !is_answer_safe(s);
    pthread_mutex_lock(&m->files->open_lock);
    if (s->nodeid == s->inode->link.key)
        note_left(&s->inode->pages.size, s, was_taken);
    if (s->nodeid == s->inode->link.key && !s->is_outdated)
        note_settled(&s->inode->pages.size, s, was_taken);
    pthread_mutex_unlock(&m->files->open_lock);
}

/* The work for an earlier request may have served this one. */
static void run(struct notify_task *task)
{
    struct settling *s = (struct settling *)task;
    pthread_mutex_lock(&s->mount->files->open_lock);
    const bool is_still_due = (s->is_for_open && was_left_to_answer(s->inode, s->nodeid)) ||
                              is_due(s->inode, s->nodeid, s->attr.version, s->has_handle);
    pthread_mutex_unlock(&s->mount->files->open_lock);
    if (is_still_due)
        settle(s);
    close_file(s); /* not on the loop: the last reference waits for the file's pages */
}

/* ---- Settling ---- */

/* An OPEN's caller has no descriptor yet. */
static bool has_descriptor(const struct request *r)
{
    return r->handle && r->opcode != FUSE_OPEN;
}

/* NULL if its caller was killed. */
static struct request *request_of(const struct settling *s)
{
    return list_entry(list_first(&s->request), struct request, waiter.link);
}

static void finish(struct settling *s, bool refuses)
{
    struct mount *m = s->mount;
    pthread_mutex_lock(&m->files->open_lock);
    list_remove(&s->of_inode);
    pthread_mutex_unlock(&m->files->open_lock);
    count_down(m->pages->sizes.settlings);
    waiters_resume(&s->reads, 0);
    inode_put(s->inode);
    struct request *r = request_of(s);
    if (r && refuses)
        r->status = -ESTALE;
    waiters_resume(&s->request, 0);
    memory_free(s);
    mount_ran(m);
}

/* A larger size does not harm a read, and many calls make one, such as io_submit(2). */
static void on_system_call(void *ctx, struct system_call call)
{
    finish(ctx, call.seeks);
}

static void on_settled(struct inbox_item *item)
{
    debug_assert_thread("loop");
    struct settling *s = (struct settling *)item;
    const struct request *r = request_of(s);
    const bool refuses = r && r->opcode == FUSE_GETATTR && s->has_failed;
    close_file(s); /* if the mount is stopping */
    if (refuses && s->may_be_read)
        system_call_ask(s->mount->inbox, r->raw->uid, r->caller, on_system_call, s);
    else
        finish(s, refuses);
}

static void on_reopened(void *ctx, int fd)
{
    struct settling *s = ctx;
    s->fd = fd;
    s->holds_reads = fd >= 0;
    notify_run(s->mount, NOTIFY_SIZES, &s->task);
}

/* A stat(2) returns its own answer, so only a caller with a descriptor is worth a second way. */
static void on_searched(void *ctx, int fd)
{
    struct settling *s = ctx;
    const struct request *r = request_of(s);
    if (fd < 0 && r && s->has_handle && s->must_ask)
        own_descriptor_open(r, on_reopened, s);
    else
        on_reopened(s, fd);
}

/*
 * Under open_lock. A GETATTR's answer may be discarded only if a STORE does all that it would have
 * done.
 */
static struct settling *new_settling(struct request *r, struct inode *inode)
{
    debug_assert_locked(&r->mount->files->open_lock);
    const struct store_attr *attr = &r->result.attr;
    struct kernel_size *k = &inode->pages.size;
    const bool is_lock = r->opcode != FUSE_GETATTR;
    const bool may_be_larger = k->most_bytes > attr->size_bytes || r->nodeid != inode->link.key;
    const bool needs_answer = k->has_other_access || (may_be_larger && inode->paged);
    const bool may_be_read = !r->mount->maps_direct && inode->paged && r->handle &&
                             handle_reads(r->handle) && !(r->handle->flags & O_APPEND);
    struct settling *s = memory_alloc(sizeof(*s));
    *s = (struct settling){.task = {.item.deliver = on_settled, .run = run},
                           .inode = inode,
                           .mount = r->mount,
                           .nodeid = r->nodeid,
                           .asked_us = r->since_us,
                           .attr = *attr,
                           .store_bytes = attr->size_bytes,
                           .has_handle = has_descriptor(r),
                           .is_for_open = r->opcode == FUSE_OPEN,
                           .must_ask = may_be_larger || k->has_other_access,
                           .may_store = is_lock || !needs_answer,
                           .invalidates = inode->paged || (is_lock && may_be_larger),
                           .may_be_read = may_be_read,
                           .is_exposed = is_lock || (inode->paged && !may_be_read),
                           .fd = -1};
    list_init(&s->request);
    list_init(&s->reads);
    list_push_back(&k->settlings, &s->of_inode);
    if (k->attr.version > attr->version)
        limit_store(k, k->attr.size_bytes);
    return s;
}

static void begin(struct settling *s, struct request *r)
{
    struct mount *m = s->mount;
    const struct file_id file = {.device = m->device, .ino = s->attr.ino};
    inode_get(m, s->inode->link.key);
    m->pages->sizes.settlings++;
    m->running++;
    request_await_kernel(r, &s->request, flow_resume);
    if (s->must_ask && r->caller && m->device && r->opcode != FUSE_OPEN)
        open_callers_file(m->inbox, r->raw->uid, r->caller, file, s->has_handle, on_searched, s);
    else
        on_searched(s, -1);
}

/*
 * Under open_lock. With consistency=local a plain stat is left alone, since the kernel would have
 * to ask again for the answer that a STORE has discarded.
 */
static bool must_settle(const struct request *r, const struct inode *inode)
{
    if (!r->handle && r->mount->cache->notifier.caches_names && !inode->paged)
        return false;
    return (r->opcode == FUSE_OPEN && was_left_to_answer(inode, r->nodeid)) ||
           is_due(inode, r->nodeid, r->result.attr.version, has_descriptor(r));
}

/* While a truncation is deferred, the size depends on who asks. */
static struct inode *find_inode(const struct request *r)
{
    if (nodeid_is_local(r->nodeid) || r->replays || size_refresh_is_own(r))
        return NULL;
    struct inode *inode = inode_find(r->mount, r->result.attr.ino);
    return inode && !deferred_is_any_pending(&inode->rewrite) ? inode : NULL;
}

void size_refresh_settle(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    const bool is_regular = S_ISREG(r->result.attr.mode);
    struct inode *inode = is_regular ? find_inode(r) : NULL;
    if (is_regular && !r->handle && !m->cache->notifier.caches_names)
        last_walk_note(&m->pages->sizes.told, r->caller, r->result.attr.size_bytes + 1);
    if (!inode || size_refresh_must_stay(m, r->nodeid, &r->result.attr)) {
        flow_resume(r);
        return;
    }
    pthread_mutex_lock(&m->files->open_lock);
    struct settling *s = must_settle(r, inode) ? new_settling(r, inode) : NULL;
    pthread_mutex_unlock(&m->files->open_lock);
    if (s)
        begin(s, r);
    else
        flow_resume(r);
}

/* A larger size is harmless: a read then ends early, which lowers it. */
void size_refresh_settle_open(struct request *r)
{
    struct kernel_size *k = &r->handle->inode->pages.size;
    if (!handle_reads(r->handle)) {
        flow_resume(r);
        return;
    }
    const bool may_be_cached = cached_may_have_old_size(r);
    pthread_mutex_lock(&r->mount->files->open_lock);
    if (may_be_cached && (!k->attr.ino || k->attr.version > k->settled_version))
        unsettle(k, k->attr.ino ? 0 : UINT64_MAX);
    const bool may_be_short = may_be_cached || was_left_to_answer(r->handle->inode, r->nodeid);
    pthread_mutex_unlock(&r->mount->files->open_lock);
    if (may_be_short)
        size_refresh_settle(r);
    else
        flow_resume(r);
}

/*
 * SEEK_END needs its answer, and a write through the page cache may leave a stale page. A write
 * raises the kernel's size only as it returns (fuse_write_update_attr), so any thread but the last
 * writer needs an answer with a new size too: a page fault beyond the old one gets SIGBUS.
 */
void size_refresh_keep_pages(const struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    if (size_refresh_must_stay(m, r->nodeid, &r->result.attr)) {
        discard_answers(m, r->nodeid);
        return;
    }
    struct inode *inode = find_inode(r);
    if (!inode || r->nodeid != inode->link.key || !m->maps_direct)
        return;
    struct kernel_size *k = &inode->pages.size;
    pthread_mutex_lock(&m->files->open_lock);
    const uint64_t shown = k->shown_version, version = r->result.attr.version;
    const bool has_size =
        r->result.attr.size_bytes == k->shown_bytes || (r->caller && r->caller == k->writer);
    const bool keeps = has_only_written(k, version) && has_size && inode->paged && !r->handle;
    k->shown_bytes = r->result.attr.size_bytes;
    k->shown_version = keeps ? shown : version;
    pthread_mutex_unlock(&m->files->open_lock);
    if (keeps)
        discard_answers(m, r->nodeid);
}

bool size_refresh_is_own(const struct request *r)
{
    return (r->caller && r->caller == r->mount->pages->sizes.asker) || own_descriptor_has_sent(r);
}

bool size_refresh_hold_read(struct request *r)
{
    debug_assert_thread("loop");
    r->handle->inode->pages.size.disturbed_us = clock_mono_us();
    list_for_each_entry (struct settling, s, &r->handle->inode->pages.size.settlings, of_inode) {
        if (s->holds_reads) {
            request_park(r, &s->reads, flow_retry);
            request_mark_wait(r, WATCHDOG_KERNEL);
            return true;
        }
    }
    return false;
}
