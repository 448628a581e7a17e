/* SPDX-License-Identifier: MIT */
/*
 * own_descriptor.h - the daemon opens an inode of its own mount, without the help of a caller.
 *
 * The kernel may discard any attributes that it is given, and does not say so. With a descriptor,
 * statx(2) shows which ones it has kept, and asks again. That needs no privilege, and no /proc.
 *
 * A file is opened with O_PATH as .raft/inode.TID. Only the thread TID finds that name, while it
 * opens it. So the file needs no other name, and no directory of the tree is searched. A directory
 * can have only one name in the kernel, so it is opened by its path.
 *
 * The caller holds the inode's lock, for which the holder of a directory's lock may wait. A walk
 * that needs that lock is abandoned (caller/inquiry.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CACHE_OWN_DESCRIPTOR_H
#define RAFTFS_FUSE_CACHE_OWN_DESCRIPTOR_H

#include <stdint.h>
#include <sys/types.h>

struct mount;
struct request;

/* It owns `fd`, which is -1 if the mount point does not lead to the inode in time. */
typedef void own_descriptor_fn(void *ctx, int fd);

/* Opens the regular file r->nodeid, whose number is r->result.attr.ino. `done` runs later. */
void own_descriptor_open(const struct request *r, own_descriptor_fn *done, void *ctx);

/*
 * Makes the kernel take the group of r->nodeid, and tells permission_recheck.h if it has, or if the
 * inode cannot be opened. Then `then` runs, later.
 */
void own_descriptor_renew_group(struct request *r, void (*then)(struct request *r));

/* The nodeid that this thread's LOOKUP of a name in a special directory is to find; or 0. */
[[nodiscard]] uint64_t own_descriptor_wanted(const struct mount *m, pid_t thread, const char *name);

/* Whether it is a GETATTR of own_descriptor_renew_group(). */
[[nodiscard]] bool own_descriptor_has_sent(const struct request *r);

/* Whether a thread may still wait for the mount. execve(2) would wait for that thread. */
[[nodiscard]] bool own_descriptor_needs_requests(void);

#endif
