/* SPDX-License-Identifier: MIT */
#include "fuse/ops/new_handle.h"

#include "fuse/caller/caller.h"
#include "fuse/nodeid.h"
#include "fuse/pages/mappings.h"
#include "fuse/pages/size_refresh.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/level8.h"
#include "store/apply/permit.h"

void new_handle_open(struct request *r, uint64_t nodeid, request_fn *abandon)
{
    r->handle = handle_open(r->mount, nodeid, r->fi.flags, r->caller);
    level8_note_base(r->handle);
    r->handle->opener_user = r->raw->uid;
    if (!r->replays && !nodeid_is_local(nodeid))
        inode_note_named(r->mount, handle_ino(r->handle));
    r->cleanup = abandon;
}

/* To run a file needs no right to read it. */
unsigned new_handle_wanted_access(const struct handle *handle)
{
    if (handle_executes(handle))
        return PERMIT_EXECUTE;
    const bool changes = handle_writes(handle) || (handle->flags & O_TRUNC);
    return (handle_reads(handle) ? PERMIT_READ : 0) | (changes ? PERMIT_WRITE : 0);
}

/* Without its groups: the kernel has checked the permission. */
void new_handle_defer_truncation(struct request *r)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(r->fuse);
    struct command_caller caller = {.uid = ctx->uid, .gid = ctx->gid};
    if (r->result.attr.mode & (S_ISUID | S_ISGID)) /* whether it keeps these is decided by them */
        caller_init_exact(&caller, r->fuse);
    deferred_truncation(r->handle, &r->result.attr, &caller);
}

/*
 * The page cache fetches sizes and pages separately and splits writes at page boundaries, so it
 * cannot show one version, nor append atomically. But before Linux 6.6 MAP_SHARED needs it: there
 * it serves the descriptors that programs such as SQLite and LMDB map.
 */
static bool needs_page_cache(const struct request *r, uint64_t size_bytes)
{
    const struct handle *handle = r->handle;
    if (r->mount->maps_direct || !handle_reads(handle) || (handle->flags & O_APPEND))
        return false;
    return handle_writes(handle) || size_bytes > STORE_VALUE_BYTES;
}

struct handle *new_handle_hand_over(struct request *r, const struct store_attr *attr)
{
    struct handle *handle = r->handle;
    r->cleanup = NULL;
    r->fi.fh = handle->id.key;
    r->fi.direct_io = !needs_page_cache(r, attr->size_bytes);
    r->fi.keep_cache = mappings_survive_open(r, attr->version);
    size_refresh_note_open(r, attr);
    if (!r->fi.direct_io)
        inode_note_paged(handle->inode);
    if (r->fi.flags & O_TRUNC)
        handle_note_change(r->mount, handle_ino(handle), (struct process){.thread = r->caller},
                           true);
    handle->opened = true;
    handle->inode->write_opens += handle_writes(handle);
    handle->opened_by = r->raw->unique;
    handle_record(handle);
    return handle;
}
