/* SPDX-License-Identifier: MIT */
/*
 * new_handle.h - the handle that OPEN or CREATE makes, until the kernel has it.
 *
 * file/handle.h describes the life of an open file.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_NEW_HANDLE_H
#define RAFTFS_FUSE_OPS_NEW_HANDLE_H

#include "fuse/file/handle.h"
#include "fuse/request/request.h"

static inline bool new_handle_is_write_only(const struct request *r)
{
    return (r->fi.flags & O_ACCMODE) == O_WRONLY;
}

/*
 * Makes r->handle, before anything is asked, so that an unlink in between keeps the content.
 * `abandon` runs if the request fails, and must call deferred_abandon().
 */
void new_handle_open(struct request *r, uint64_t nodeid, request_fn *abandon);

/* The PERMIT_ bits that it needs. Any thread. */
unsigned new_handle_wanted_access(const struct handle *handle);

/* Its O_TRUNC waits for the first write. r->result.attr is the file's. */
void new_handle_defer_truncation(struct request *r);

/* Before the reply: the handle is the kernel's from here on. */
struct handle *new_handle_hand_over(struct request *r, const struct store_attr *attr);

#endif
