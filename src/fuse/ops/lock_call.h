/* SPDX-License-Identifier: MIT */
/*
 * lock_call.h - what the handlers of a lock, an unlock and a test for a lock share.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_LOCK_CALL_H
#define RAFTFS_FUSE_OPS_LOCK_CALL_H

#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_request.h"

/* Its command is a LOCK of that range, or with NULL of the whole file. */
struct lock_request *lock_call_new(fuse_req_t req, uint64_t nodeid, const struct fuse_file_info *fi,
                                   const struct flock *range);

/* A gate: commits the handle's deferred change. Then its rewrite ends, and l->lock has the file. */
bool lock_call_hold_for_commit(struct lock_request *l);

/* For a holder: resumes the request once the next holder would see its mapped pages. */
void lock_call_write_back(struct lock_request *l);

/* Whether the handle of an OPEN or CREATE may map Berkeley DB's shared memory. */
[[nodiscard]] bool lock_call_needs_claim(const struct request *r);

/*
 * Ends the flow of an OPEN or CREATE, which `opened` continues. If need be, its handle first takes
 * the lock that keeps other nodes out until RELEASE (store/locks/shm_names.h). The request fails
 * without that lock: with EAGAIN if another node has it. So no truncation may precede this.
 */
void lock_call_claim(struct lock_request *l, request_fn *opened);

/* Starts the flow of ops_unlock.c. */
void lock_call_unlock(struct lock_request *l);

#endif
