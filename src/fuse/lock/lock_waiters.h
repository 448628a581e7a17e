/* SPDX-License-Identifier: MIT */
/*
 * lock_waiters.h - this node's requests that wait until a file has fewer locks.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_WAITERS_H
#define RAFTFS_FUSE_LOCK_WAITERS_H

#include "fuse/request/request.h"

/* The request goes on at r->then once r->lock may be free, or at r->on_signal. */
void lock_waiters_add(struct request *r);
void lock_waiters_remove(struct request *r);

/*
 * The file, or with STORE_ANY_INO any, has fewer locks. Of waiters that would be refused for
 * certain once the first has its lock, only the first is resumed.
 */
void lock_waiters_resume(struct mount *m, uint64_t ino);

/* A waiter that was resumed has failed, so the others must ask for themselves. */
void lock_waiters_resume_all(struct mount *m, uint64_t ino);

#endif
