/* SPDX-License-Identifier: MIT */
#include "fuse/lock/node_only_locks.h"

#include <errno.h>

#include "formats/level.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_waiters.h"
#include "fuse/nodeid.h"
#include "store/locks/local_locks.h"

bool node_only_locks_are_used(const struct mount *m, uint64_t ino)
{
    return nodeid_is_own(ino) || m->backend->is_read_only || store_level(m->store) < LEVEL_LOCKS;
}

struct local_locks *node_only_locks_open(struct mount *m)
{
    if (!m->locks.local)
        m->locks.local = local_locks_open();
    return m->locks.local;
}

int node_only_locks_apply(struct mount *m, const struct command *command, bool *fewer)
{
    return local_locks_apply(node_only_locks_open(m), command, fewer);
}

bool node_only_locks_decide(struct lock_request *l, int *status)
{
    bool fewer;
    struct store_lock other;
    struct mount *m = l->request.mount;
    if (node_only_locks_are_used(m, l->lock.ino)) {
        *status = node_only_locks_apply(m, &l->lock, &fewer);
        if (fewer)
            lock_waiters_resume(m, l->lock.ino);
        return true;
    }
    *status = -EAGAIN;
    return m->locks.local && local_locks_find(m->locks.local, &l->lock, &other);
}

bool node_only_locks_find(const struct lock_request *l, int *status, struct store_lock *found)
{
    struct mount *m = l->request.mount;
    bool any = m->locks.local && local_locks_find(m->locks.local, &l->lock, found);
    *status = any ? 0 : -ENOENT;
    found->session = l->lock.session;
    return any || node_only_locks_are_used(m, l->lock.ino);
}

/* If its owner is gone, UNLOCK is on its way after it. */
void node_only_locks_note_replicated(struct mount *m, const struct command *lock, uint64_t lease)
{
    bool fewer;
    struct command unlock = *lock;
    unlock.op = COMMAND_UNLOCK;
    node_only_locks_apply(m, &unlock, &fewer);
    struct inode *inode = inode_find(m, lock->ino);
    struct lock_owner *o =
        inode ? *lock_owner_find(inode, lock->owner, lock->mode & COMMAND_LOCK_WHOLE) : NULL;
    if (o && o->handle)
        lock_owner_set_replicated(m, o, lease);
}
