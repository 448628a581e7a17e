/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request (request/request.h). */
#ifndef RAFTFS_FUSE_FENCE_STATE_H
#define RAFTFS_FUSE_FENCE_STATE_H

#include <stdint.h>

enum { RESEND_FIRST_MARK = 1 };

/* As they were when the request arrived. */
struct request_fencing {
    uint64_t lease;           /* of this node's locks (lock/held_locks.h) */
    uint64_t loss_mark;       /* resend_rules.h */
    bool has_waited_at_crash; /* keeper/waiting_at_crash.h */
};

#endif
