/* SPDX-License-Identifier: MIT */
#include "fuse/pages/coherence.h"

#include <errno.h>
#include <unistd.h>

#include "base/array.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/thread.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/pages/layer.h"

struct extent_io {
    struct list_link link; /* in mount->pages->extent_changes or mount->pages->extent_writebacks */
    struct mount *mount;
    uint64_t ino;
    uint64_t nodeid; /* whose pages are invalidated */
    struct extent extent;
    struct inode *credited; /* NULL: it has left no credit; valid until coherence_end() */
    bool is_cached;         /* a write through the page cache */
    bool leaves_stale_pages;
    bool applied;        /* otherwise it is in the log */
    struct list waiters; /* for the end of that state */
    struct array reread; /* extents, since it was applied */
    struct flusher_wait writebacks;
    int status; /* of the invalidation */
};

static bool overlap(struct extent a, struct extent b)
{
    return a.start < b.end && b.start < a.end;
}

static bool concerns(const struct extent_io *io, const struct request *r, struct extent extent)
{
    return io->ino == handle_ino(r->handle) && overlap(io->extent, extent);
}

/* ---- Ordering ---- */

bool coherence_hold(struct request *r, struct extent extent)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    struct list *others =
        coherence_is_page_io(r) ? &m->pages->extent_changes : &m->pages->extent_writebacks;
    list_for_each_entry (struct extent_io, io, others, link) {
        if (!io->applied && concerns(io, r, extent)) {
            request_park(r, &io->waiters, flow_retry);
            return true;
        }
    }
    return false;
}

/* ---- Credits ---- */

static void invalidate_later(const struct extent_io *io, struct extent pages)
{
    struct notifier *n = &io->mount->cache->notifier;
    notify_enqueue(n, (struct invalidation){.nodeid = io->ino, .pages = pages});
    pthread_mutex_lock(&n->lock);
    notify_wake(n);
    pthread_mutex_unlock(&n->lock);
}

/*
 * A FALLOCATE may change nothing, and so leave its credit to another. An alias has other pages than
 * the file, and a cached append may land elsewhere than in the pages that it has filled.
 */
static void give_credit(struct extent_io *io, const struct request *r)
{
    struct inode *inode = r->handle->inode;
    const bool writes = r->opcode == FUSE_WRITE || r->opcode == FUSE_COPY_FILE_RANGE;
    if (!inode->paged || !writes || r->replays || r->nodeid != io->ino ||
        (io->is_cached && (r->fi.flags & O_APPEND)))
        return;
    io->credited = inode;
    inode->pages.covered_writes++;
    pthread_mutex_lock(&io->mount->files->open_lock);
    inode->pages.credits++;
    pthread_mutex_unlock(&io->mount->files->open_lock);
}

bool coherence_take_credit(struct inode *inode)
{
    debug_assert_locked(&inode->mount->files->open_lock);
    if (inode->pages.credits == 0)
        return false;
    inode->pages.credits--;
    return true;
}

/* A write that a snapshot has brought, or one to an orphan, succeeds without using its credit. */
static void end_credit(struct extent_io *io, struct extent changed)
{
    struct inode *inode = io->credited;
    const bool has_failed = changed.start == changed.end;
    count_down(inode->pages.covered_writes);
    pthread_mutex_lock(&io->mount->files->open_lock);
    const bool was_used = has_failed && !coherence_take_credit(inode);
    inode->pages.credits = (uint32_t)min_of(inode->pages.credits, inode->pages.covered_writes);
    pthread_mutex_unlock(&io->mount->files->open_lock);
    if (was_used)
        invalidate_later(io, EXTENT_ALL);
    else if (io->is_cached && !has_failed)
        invalidate_later(io, changed);
}

/* ---- Beginning ---- */

/* An alias (file/inode.h) comes from a write-only open, so mappings have the file's own number. */
static uint64_t paged_nodeid(const struct request *r)
{
    return handle_reads(r->handle) ? r->nodeid : handle_ino(r->handle);
}

struct extent_io *coherence_begin(struct request *r, struct extent extent)
{
    debug_assert_thread("loop");
    const bool is_cached = r->opcode == FUSE_WRITE && r->fi.lock_owner == 0;
    struct mount *m = r->mount;
    struct extent_io *io = memory_alloc(sizeof(*io));
    *io = (struct extent_io){.mount = m,
                             .ino = handle_ino(r->handle),
                             .nodeid = paged_nodeid(r),
                             .extent = extent,
                             .is_cached = is_cached && !r->fi.writepage,
                             .leaves_stale_pages =
                                 r->handle->inode->paged && !is_cached && !r->replays};
    list_init(&io->waiters);
    give_credit(io, r);
    if (!r->fi.writepage)
        r->handle->inode->pages.size.writer = r->caller;
    list_push_back(r->fi.writepage ? &m->pages->extent_writebacks : &m->pages->extent_changes,
                   &io->link);
    m->running++;
    return io;
}

/* ---- Stale pages ---- */

/* The kernel reads a page only if it has no copy of it, not even one that is being written back. */
void coherence_note_read(const struct request *r)
{
    debug_assert_thread("loop");
    const struct extent read = {r->offset, r->offset + r->bytes};
    list_for_each_entry (struct extent_io, io, &r->mount->pages->extent_changes, link)
        if (io->applied && io->nodeid == r->nodeid && concerns(io, r, read))
            array_append(&io->reread, &read, sizeof(read));
}

static bool is_reread(const struct extent_io *io, struct extent extent)
{
    const struct extent *reads = (const struct extent *)(const void *)io->reread.data;
    for (size_t i = 0; i < io->reread.bytes / sizeof(*reads); i++)
        if (overlap(reads[i], extent))
            return true;
    return false;
}

/* Whether the byte is stale. The answer holds up to *until, which is within the same page. */
static bool is_stale(const struct request *r, uint64_t offset, uint64_t *until)
{
    const uint64_t page_bytes = (uint64_t)getpagesize();
    struct extent rest = {offset, offset - offset % page_bytes + page_bytes};
    bool stale = false;
    list_for_each_entry (const struct extent_io, io, &r->mount->pages->extent_changes, link) {
        if (!io->applied || !concerns(io, r, rest) || is_reread(io, rest))
            continue;
        const bool covers = io->extent.start <= offset;
        rest.end = min_of(rest.end, covers ? io->extent.end : io->extent.start);
        stale = stale || covers;
    }
    *until = rest.end;
    return stale;
}

struct extent coherence_next_part(const struct request *r, struct extent extent)
{
    uint64_t start = extent.start, next;
    while (start < extent.end && is_stale(r, start, &next))
        start = next;
    uint64_t end = start;
    while (end < extent.end && !is_stale(r, end, &next))
        end = next;
    return (struct extent){min_of(start, extent.end), min_of(end, extent.end)};
}

/* ---- Invalidating ---- */

static void finish(struct extent_io *io)
{
    debug_assert_thread("loop");
    struct mount *m = io->mount;
    list_remove(&io->link);
    waiters_resume(&io->waiters, io->status);
    array_free(&io->reread);
    memory_free(io);
    mount_ran(m);
}

static void on_written_back(struct flusher_wait *wait)
{
    finish(map_entry(wait, struct extent_io, writebacks));
}

static void on_invalidated(void *ctx)
{
    struct extent_io *io = ctx;
    io->status = io->mount->cache->notifier.closing ? -ENOTCONN : 0;
    flusher_await(io->mount, &io->writebacks, io->nodeid, on_written_back);
}

static void invalidate(struct extent_io *io, struct extent extent)
{
    debug_assert(!io->applied);
    io->applied = true;
    waiters_resume(&io->waiters, 0);
    notify_drop_range(io->mount, io->nodeid, extent.start, extent.end, on_invalidated, io);
}

struct extent_io *coherence_end(struct extent_io *io, struct extent changed)
{
    debug_assert_thread("loop");
    if (io->credited)
        end_credit(io, changed);
    if (!io->leaves_stale_pages || changed.start == changed.end) {
        finish(io);
        return NULL;
    }
    io->extent = changed;
    invalidate(io, changed);
    return io;
}

/* Though parked, the request is never handed over: `io` counts as running. */
void coherence_await(struct extent_io *io, struct request *r)
{
    if (!io) {
        flow_resume(r);
        return;
    }
    r->data = NULL; /* or it would be copied */
    request_park(r, &io->waiters, flow_resume);
    request_mark_wait(r, WATCHDOG_KERNEL);
    r->fails_with_wait = true;
}

bool coherence_hides_stores(const struct inode *inode, uint64_t nodeid)
{
    if (!inode || !inode->paged || inode->mount->maps_direct)
        return false;
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if ((h->flags & (O_ACCMODE | O_APPEND)) == O_RDWR && h->nodeid == nodeid)
            return true;
    return false;
}

void coherence_write_back(struct request *r, struct extent extent)
{
    struct extent_io *io = NULL;
    if (coherence_hides_stores(r->handle->inode, r->nodeid)) {
        io = coherence_begin(r, (struct extent){0}); /* it changes nothing */
        invalidate(io, extent);
    }
    coherence_await(io, r);
}

bool coherence_is_invalidating(const struct mount *m)
{
    list_for_each_entry (const struct extent_io, io, &m->pages->extent_changes, link)
        if (io->applied)
            return true;
    return false;
}
