/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a handle and an inode. */
#ifndef RAFTFS_FUSE_LOCK_STATE_H
#define RAFTFS_FUSE_LOCK_STATE_H

#include <stdint.h>
#include <sys/types.h>

struct lock_owner;

struct handle_lock {
    bool doubted;            /* held_locks.h */
    bool is_locked;          /* or lost, as the lock record and the ledger say */
    uint32_t record_slot;    /* 0, or its entry in the lock record (fence/lock_record.h) */
    pid_t locker_session;    /* in which its last lock was granted; 0: unknown */
    uint64_t locked_version; /* its owners' oldest (optimistic_locks.h); or 0 */
};

struct inode_lock {
    struct lock_owner *owners; /* that may hold locks (lock_owner.h) */
};

[[nodiscard]] static inline bool lock_is_doubted(const struct handle_lock *handle)
{
    return handle->doubted;
}

[[nodiscard]] static inline bool lock_is_held_or_lost(const struct handle_lock *handle)
{
    return handle->is_locked;
}

[[nodiscard]] static inline uint64_t lock_version_of(const struct handle_lock *handle)
{
    return handle->locked_version;
}

[[nodiscard]] static inline pid_t lock_session_of(const struct handle_lock *handle)
{
    return handle->locker_session;
}

static inline void lock_set_session(struct handle_lock *handle, pid_t session)
{
    handle->locker_session = session;
}

[[nodiscard]] static inline bool lock_has_owners(const struct inode_lock *inode)
{
    return inode->owners != nullptr;
}

/* Or nullptr. */
[[nodiscard]] static inline const struct lock_owner *
lock_first_owner(const struct inode_lock *inode)
{
    return inode->owners;
}

#endif
