/* SPDX-License-Identifier: MIT */
#include "fuse/ops/capability_removal.h"

#include <string.h>

#include "fuse/file/inode.h"
#include "fuse/rewrite/deferred.h"

static bool names_capability(const struct request *r)
{
    return strcmp(r->name, "security.capability") == 0;
}

static uint64_t walker_of(const struct request *r)
{
    return r->caller ? (uint64_t)r->caller : request_user_walker(r, r->nodeid);
}

bool capability_removal_may_follow(const struct request *r)
{
    return r->bytes == 0 && names_capability(r);
}

void capability_removal_note_answer(const struct request *r)
{
    if (capability_removal_may_follow(r) && r->status == 0)
        last_walk_note(&r->mount->requests->probed, walker_of(r), r->nodeid);
    else if (names_capability(r))
        (void)last_walk_take(&r->mount->requests->probed, walker_of(r));
}

bool capability_removal_is_kernels(const struct request *r)
{
    return names_capability(r) &&
           last_walk_take(&r->mount->requests->probed, walker_of(r)) == r->nodeid;
}

bool capability_removal_is_needless(const struct request *r)
{
    const struct inode *inode = inode_find(r->mount, inode_resolve(r->mount, r->nodeid));
    return r->mount->backend->is_client || (inode && deferred_hides_content(inode));
}
