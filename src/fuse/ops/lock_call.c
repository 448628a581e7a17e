/* SPDX-License-Identifier: MIT */
#include "fuse/ops/lock_call.h"

#include "fuse/pages/mappings.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/rewrite.h"
#include "fuse/writeback/dying_callers.h"
#include "store/locks/wal_bytes.h"

static void set_range(struct lock_request *l, const struct flock *lock)
{
    l->lock.offset = (uint64_t)lock->l_start;
    l->lock.size = lock->l_len ? (uint64_t)(lock->l_start + lock->l_len - 1) : INT64_MAX;
    l->lock.pid = (uint32_t)lock->l_pid;
    l->lock.mode = lock->l_type == F_WRLCK ? COMMAND_LOCK_EXCLUSIVE : 0;
}

struct lock_request *lock_call_new(fuse_req_t req, uint64_t nodeid, const struct fuse_file_info *fi,
                                   const struct flock *range)
{
    struct lock_request *l = request_new_with(struct lock_request, req, nodeid);
    struct request *r = &l->request;
    r->handle = handle_of(req, fi);
    r->fi = *fi;
    l->lock = (struct command){.op = COMMAND_LOCK, .owner = fi->lock_owner, .size = INT64_MAX};
    dying_callers_watch(r);
    if (range)
        set_range(l, range);
    return l;
}

bool lock_call_hold_for_commit(struct lock_request *l)
{
    struct handle *handle = l->request.handle;
    if (deferred_hold_commit(&l->request))
        return true;
    rewrite_end(handle);
    l->lock.ino = handle->inode->link.key;
    return false;
}

/*
 * SQLite's transactions lock the bytes just before one that each user of the -shm file holds. While
 * that excludes other nodes (store/locks/shm_names.h), the next holder shares this kernel's pages.
 */
void lock_call_write_back(struct lock_request *l)
{
    struct request *r = &l->request;
    const struct lock_owner *o = *lock_owner_of(l);
    if (r->handle->inode->shared_memory && wal_bytes_contain(l->lock.offset, l->lock.size) && o &&
        byte_ranges_contain(&o->bytes, WAL_USERS_BYTE))
        flow_resume(r);
    else
        mappings_write_back(r);
}
