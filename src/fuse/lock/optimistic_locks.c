/* SPDX-License-Identifier: MIT */
#include "fuse/lock/optimistic_locks.h"

#include "fuse/fence/layer.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/nodeid.h"
#include "fuse/request/flow.h"

/* No file has it, so the holder reads nothing. */
static constexpr uint64_t UNKNOWN_VERSION = UINT64_MAX;

bool optimistic_locks_are_used(const struct lock_request *l)
{
    return l->request.mount->backend->is_read_only && !nodeid_is_own(l->request.nodeid);
}

static int version_query(const struct request *r, struct query_result *result)
{
    return store_getattr_versioned(r->store, r->ino, &result->attr);
}

static void take_version(struct request *r)
{
    lock_request_of(r)->version = r->status == 0 ? r->result.attr.version + 1 : UNKNOWN_VERSION;
    r->status = 0;
    flow_resume(r);
}

static void ask_for_version(struct request *r)
{
    r->ino = handle_ino(r->handle);
    request_ask(r, version_query, take_version);
}

/* Otherwise the holder's next barrier could bring a change that had returned before its lock. */
void optimistic_locks_find_version(struct lock_request *l)
{
    struct request *r = &l->request;
    if (request_needs_barrier(r) && !lock_owner_has_any(l))
        request_try_confirm(r, ask_for_version, ask_for_version);
    else
        ask_for_version(r);
}

void optimistic_locks_note_grant(struct lock_request *l)
{
    struct handle *handle = l->request.handle;
    struct lock_owner *own = *lock_owner_of(l);
    if (!own->version)
        own->version = l->version;
    if (!fence_is_lost(&handle->fence))
        handle->lock.locked_version = own->version;
    for (const struct lock_owner *o = handle->inode->lock.owners; o; o = o->next)
        if (o->handle == handle && o->version && o->version < handle->lock.locked_version)
            handle->lock.locked_version = o->version;
    handle_record(handle);
    request_barrier(&l->request, (struct backend_barrier){.need_applied = true}, flow_resume);
}

static bool is_outdated(uint64_t locked_version, const struct request *r)
{
    return locked_version && locked_version != r->result.attr.version + 1;
}

bool optimistic_locks_refuse_read(const struct request *r, bool is_direct)
{
    if (!r->mount->backend->is_read_only)
        return false;
    for (const struct lock_owner *o = r->handle->inode->lock.owners; o; o = o->next) {
        const bool may_see = !is_direct || o->handle == r->handle || o->owner == r->fi.lock_owner;
        if (may_see && is_outdated(o->version, r))
            return true;
    }
    fence_for_each_lost (const struct handle, h, r->mount)
        if ((is_direct ? h == r->handle : h->inode == r->handle->inode) &&
            is_outdated(h->lock.locked_version, r))
            return true;
    return false;
}
