/* SPDX-License-Identifier: MIT */
/*
 * kept.h - removed inodes that this node keeps for its kernel.
 *
 * The kernel may use an inode from the reply that names it until FORGET: through a descriptor, a
 * working directory or a bind mount, or between two requests of one path walk. So when an inode
 * leaves the tree while it is open or known to the kernel (kept_is_open()), the store keeps it as
 * an orphan, and it is released when it is neither.
 *
 * The kernel forgets an inode only when no cached name leads to it, and it does not know that
 * another node has removed the name. So a second after the removal its names are invalidated, which
 * frees the space of a file that is not in use. Directories take no space, and keep their names.
 *
 * A creation without O_EXCL may find another node's file, whose number only its result tells. By
 * then later entries may have removed that file. So while such a command is in flight, all that
 * entries remove is kept (kept_may_open()), until its result has been taken.
 *
 * Thread: the loop's, except kept_is_open(), kept_may_open() and kept_has_descriptor().
 */
#ifndef RAFTFS_FUSE_KEPT_H
#define RAFTFS_FUSE_KEPT_H

#include <stdint.h>

#include "base/list.h"

struct handover;
struct mount;
struct request;

/*
 * A change of r->ino has found it removed. Whether the caller may have come to it by a name that
 * the kernel still has: then ESTALE makes it walk the path again. By a descriptor or a bind mount
 * it means that very file, and the change is the orphan's.
 */
bool kept_may_mislead(struct request *r);

/* A command that may find a file. All zero: there is none. */
struct kept_creation {
    struct list_link link; /* in mount->files->creating */
    struct list kept;      /* the inodes for which it is the newest that may have found them */
};

/* From before the command is sent until its result has been taken. */
void kept_begin_creation(struct mount *m, struct kept_creation *creation);
void kept_end_creation(struct mount *m, struct kept_creation *creation);

/* The kernel has been given a name of the inode. */
void kept_named(struct mount *m, uint64_t ino);

/* The inode was closed or forgotten. For a nodeid in a snapshot: it was closed. */
void kept_unused(struct mount *m, uint64_t ino);

/* At the end of the mount or of an epoch, when every handle is closed. */
void kept_release_all(struct mount *m);

/* Keeps the orphans of a handover, once handles and the kernel's inodes are restored. */
void kept_restore(struct mount *m, const struct handover *h);

/* For mount_is_open(), mount_may_open() and mount_has_descriptor() of mount.h. */
bool kept_is_open(struct mount *m, uint64_t ino);
bool kept_may_open(struct mount *m, uint64_t ino);
bool kept_has_descriptor(struct mount *m, uint64_t ino);

#endif
