/* SPDX-License-Identifier: MIT */
/*
 * ops_close.c - close(2) and fsync(2): the calls that complete what a descriptor has pending.
 *
 *     FLUSH    every close(2), which waits for it. The last one commits a deferred change
 *     RELEASE  follows the last reference, and close(2) does not wait. It ends the handle
 *     FSYNC    commits a deferred change, ends a rewrite, and waits for buffered changes
 *
 * file/handle.h describes the life of an open file.
 */
#include <errno.h>

#include "base/thread.h"
#include "fuse/buffer/buffer.h"
#include "fuse/cache/flusher.h"
#include "fuse/cache/mappings.h"
#include "fuse/cache/recheck.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/resend_rules.h"
#include "fuse/file/deferred.h"
#include "fuse/file/descriptor_search.h"
#include "fuse/file/handle.h"
#include "fuse/file/rewrite.h"
#include "fuse/file/writeback_errors.h"
#include "fuse/lock/held_locks.h"
#include "fuse/ops/ops.h"
#include "fuse/request/pacing.h"
#include "fuse/request/request.h"
#include "fuse/special/special.h"
#include "fuse/writeback/dying_callers.h"
#include "fuse/writeback/failed_pages.h"

static void reply_flush(struct request *r)
{
    if (!held_locks_flush(r))
        request_reply(r, 0);
}

/* Those of the handle end with RELEASE, which close(2) does not wait for: write back now. */
static void end_locks(struct request *r)
{
    if (r->handle->inode->locks)
        mappings_write_back(r, reply_flush);
    else
        reply_flush(r);
}

/*
 * If /proc does not tell, a rewrite is committed: its mark hides the empty file from readers until
 * the first write. Any other change is left to RELEASE.
 */
static void commit_if_closed(struct request *r)
{
    struct handle *handle = r->handle;
    bool guesses = r->holder == HOLDER_UNKNOWN && rewrite_is_active(handle->rewriter.state) &&
                   rewrite_is_enabled(r->mount);
    bool closed = r->holder == HOLDER_NO || guesses;
    handle->rewriter.guessed = handle->rewriter.guessed || guesses;
    if (!closed || !deferred_concerns_close(handle) || !deferred_hold_commit(r, commit_if_closed))
        end_locks(r);
}

/*
 * The last close(2) commits what is pending, so that an empty file is there on every node when it
 * returns. But FLUSH comes with every close: a shell that redirects has two descriptors, and closes
 * one before anything is written, and so does a child that has inherited one.
 *
 * close(2) also ends fcntl(2)'s locks. Never ENOSYS: the kernel would ask no more.
 */
void op_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct handle *handle = handle_of(req, fi);
    descriptor_search_note_close(handle, fuse_req_ctx(req)->pid);
    resend_rules_note_close(handle, fuse_req_ctx(req)->pid);
    buffer_note_close(handle, fuse_req_ctx(req)->pid);
    passed_descriptors_note_close(handle, fuse_req_ctx(req)->pid);
    bool pauses =
        handle->owes_pause && descriptor_search_may_be_opener(handle, fuse_req_ctx(req)->pid);
    if (!handle->inode->locks && !handle->deferred && !pauses) {
        fuse_reply_err(req, -writeback_errors_flush(handle));
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    r->fi = *fi;
    writeback_errors_watch(r);
    dying_callers_watch(r);
    if (deferred_concerns_close(handle))
        descriptor_search_after_close(r, deferred_attributes(r->mount, handle_ino(handle), NULL),
                                      commit_if_closed);
    else
        pacing_hold(r, pauses ? rewrite_spare_ms(handle) : 0, end_locks);
}

static void release(struct handle *handle, uint64_t nodeid)
{
    writeback_errors_release(handle);
    recheck_note_release(handle->mount, nodeid);
    held_locks_release(handle);
    if (handle->special)
        special_close(handle);
    else
        deferred_release(handle);
}

static void release_after_exit(struct request *r)
{
    struct mount *m = r->mount;
    struct handle *handle = r->handle;
    const uint64_t nodeid = r->nodeid;
    m->running++;
    request_reply(r, 0); /* first, so that the lock calls which this resumes do not wait for it */
    release(handle, nodeid);
    mount_ran(m);
}

void op_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct handle *handle = handle_of(req, fi);
    if (dying_callers_awaits_handle(handle)) {
        struct request *r = request_new(req, nodeid);
        r->handle = handle;
        dying_callers_hold_release(r, release_after_exit);
        return;
    }
    release(handle, nodeid);
    fuse_reply_err(req, 0);
}

/* Whatever was acknowledged is durable on a majority; only what is pending or buffered remains. */
static void fsync_start(struct request *r)
{
    if (deferred_hold_fsync(r, fsync_start) || failed_pages_hold(r, fsync_start))
        return;
    rewrite_end(r->handle);
    /* Acknowledged stores may have been dropped (writeback/failed_pages.h). */
    if (r->handle->lost && r->handle->inode->paged)
        request_reply(r, -EIO);
    else if (r->handle->special && !handle_writes(r->handle)) /* access/durability.h */
        buffer_sync_all(r);
    else
        buffer_sync(r);
}

void op_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi)
{
    (void)datasync;
    struct handle *handle = handle_of(req, fi);
    flusher_note_fsync(handle->mount);
    if (writeback_errors_fail_fsync(req, handle))
        return;
    struct request *r = request_new(req, nodeid);
    r->handle = handle;
    fsync_start(r);
}
