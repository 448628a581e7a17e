/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request, a handle and an inode. */
#ifndef RAFTFS_FUSE_FENCE_STATE_H
#define RAFTFS_FUSE_FENCE_STATE_H

#include <stdint.h>

#include "base/list.h"

enum { RESEND_FIRST_MARK = 1 };

/* As they were when the request arrived. */
struct request_fencing {
    uint64_t lease;           /* of this node's locks (lock/held_locks.h) */
    uint64_t loss_mark;       /* resend_rules.h */
    bool has_waited_at_crash; /* keeper/waiting_at_crash.h */
};

/*
 * None of these flags excludes another. A lock can be lost through a fenced handle, and a scan may
 * fence a lost one; the ledger and the handover tell those from a handle that is only lost.
 */
struct handle_fence {
    bool lost;                    /* its lock was; from fence_lose() until fence_release() */
    struct list_link of_lost;     /* in mount->fencing->lost */
    bool fenced;                  /* its deferred change and its pages are refused */
    bool may_be_spare;            /* lost_descriptors.h */
    bool closed_by_thread;        /* likewise */
    uint8_t scans_without_holder; /* fenced_processes.h */
    uint64_t announced_loss;      /* fence_inquiry.h */
};

/* resend_rules.h */
struct inode_fence {
    uint64_t suspect_mark;
    uint32_t purges;
};

[[nodiscard]] static inline bool fence_is_lost(const struct handle_fence *handle)
{
    return handle->lost;
}

[[nodiscard]] static inline bool fence_is_fenced(const struct handle_fence *handle)
{
    return handle->fenced;
}

[[nodiscard]] static inline bool fence_is_lost_or_fenced(const struct handle_fence *handle)
{
    return handle->lost || handle->fenced;
}

[[nodiscard]] static inline bool fence_may_be_spare(const struct handle_fence *handle)
{
    return handle->may_be_spare;
}

[[nodiscard]] static inline bool fence_was_closed_by_thread(const struct handle_fence *handle)
{
    return handle->closed_by_thread;
}

/* If the handle is open, handle_record() must follow. */
static inline void fence_set_fenced(struct handle_fence *handle, bool is_fenced)
{
    handle->fenced = is_fenced;
}

/* Whether a suspect's pages are being dropped. */
[[nodiscard]] static inline bool fence_is_purging(const struct inode_fence *inode)
{
    return inode->purges > 0;
}

#endif
