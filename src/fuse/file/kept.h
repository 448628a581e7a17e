/* SPDX-License-Identifier: MIT */
/*
 * kept.h - removed inodes that this node keeps for its kernel.
 *
 * The kernel may use an inode from the reply that names it until FORGET: through a descriptor, a
 * working directory or a bind mount, or between two requests of one path walk. So when an inode
 * leaves the tree while it is open or known to the kernel (mount_is_open()), the store keeps it as
 * an orphan, and it is released when it is neither.
 *
 * The kernel forgets an inode only when no cached name leads to it, and it does not know that
 * another node has removed the name. So a second after the removal its names are invalidated, which
 * frees the space of a file that is not in use. Directories take no space, and keep their names.
 *
 * Thread: the loop's, except mount_is_open() and mount_has_descriptor().
 */
#ifndef RAFTFS_FUSE_KEPT_H
#define RAFTFS_FUSE_KEPT_H

#include <stdbool.h>
#include <stdint.h>

struct handover;
struct inode;
struct mount;
struct request;
struct store_attr;

/*
 * A change of r->ino has found it removed. Whether the caller may have come to it by a name that
 * the kernel still has: then ESTALE makes it walk the path again. By a descriptor or a bind mount
 * it means that very file, and the change is the orphan's.
 */
bool kept_may_mislead(struct request *r);

/*
 * A creation has found this file, and reads none of its old content. The handle came too late to be
 * counted, so the store may have removed the file without keeping it. The loop cannot always tell,
 * so whichever query or change misses the file later calls kept_replace_missing().
 */
void kept_note_found(struct inode *inode, const struct store_attr *attr);

/* The tree lacks the inode. True: it was found like that, and an empty orphan takes its place. */
bool kept_replace_missing(struct mount *m, uint64_t ino);
bool kept_replace_queried(struct request *r); /* the same, after its query gave ESTALE */

/* The kernel has been given a name of the inode. */
void kept_named(struct mount *m, uint64_t ino);

/* The inode was closed or forgotten. For a nodeid in a snapshot: it was closed. */
void kept_unused(struct mount *m, uint64_t ino);

/* At the end of the mount or of an epoch, when every handle is closed. */
void kept_release_all(struct mount *m);

/* Keeps the orphans of a handover, once handles and the kernel's inodes are restored. */
void kept_restore(struct mount *m, const struct handover *h);

#endif
