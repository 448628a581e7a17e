/* SPDX-License-Identifier: MIT */
/*
 * held_locks_lease.c - the end of the lock lease, and other news of the cluster's locks.
 *
 * The lease ends if this node was silent for long, has had no leader for nearly as long, or stops.
 * Its holders are then fenced (fence.h).
 */
#include <assert.h>

#include "base/report.h"
#include "fuse/file/handle.h"
#include "fuse/lock/delivery.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_waiters.h"
#include "fuse/lock/node_locks.h"

static void lose(struct mount *m, struct inode *inode)
{
    bool fewer;
    struct lock_owner **at = &inode->locks;
    while (*at) {
        struct lock_owner *o = *at;
        if (!o->replicated) {
            at = &o->next;
            continue;
        }
        fence_lose(o->handle);
        struct command all = lock_owner_unlock_all(inode, o);
        if (o->local)
            node_locks_apply(m, &all, &fewer);
        lock_owner_clear(m, at);
    }
}

void held_locks_end(struct mount *m, uint64_t lease)
{
    if (lease == 0 || m->locks.held.lease != lease)
        return;
    uint32_t owners = m->locks.held.holders;
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount)
        lose(m, h->inode);
    assert(m->locks.held.holders == 0);
    m->locks.held.lease = 0;
    m->locks.held.lost_leases++;
    retained_drop_all(m, "the lock lease has ended");
    if (owners) {
        report_warn("lock lease ended after a partition or pause: %u holders have lost their "
                    "locks, and get EIO until they close the locked files",
                    owners);
        fence_survey(m);
    }
    lock_waiters_resume(m, STORE_ANY_INO);
}

static void end_lease(struct mount *m)
{
    const struct backend *backend = m->backend;
    struct command end = {.op = COMMAND_END_LEASE,
                          .owner = backend->session(backend->ctx),
                          .ended = m->locks.held.lease};
    if (held_locks_lease(&m->locks.held))
        delivery_send(m, &end);
}

void mount_doubt_lease(struct mount *m)
{
    end_lease(m);
    held_locks_end(m, held_locks_lease(&m->locks.held));
}

void mount_locks_changed(struct mount *m, const struct store_result *result)
{
    const struct backend *backend = m->backend;
    if (result->ended_session && result->ended_session == backend->session(backend->ctx)) {
        held_locks_end(m, result->ended_lease);
        lock_waiters_resume_all(m); /* their places are gone */
    }
    if (result->unlocked == STORE_ANY_INO)
        held_locks_replicate(m);
    if (result->unlocked)
        lock_waiters_resume(m, result->unlocked);
    if (result->turns.ino)
        lock_waiters_turns(m, &result->turns);
}

void mount_locks_unknown(struct mount *m)
{
    held_locks_replicate(m);
    lock_waiters_resume_all(m);
}

void held_locks_leave(struct mount *m)
{
    m->locks.held.leaving = true;
    lock_waiters_resume_all(m);
}

void held_locks_end_all(struct mount *m)
{
    end_lease(m);
    m->locks.held.lease = 0;
}
