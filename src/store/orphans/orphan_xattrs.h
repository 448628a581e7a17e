/* SPDX-License-Identifier: MIT */
/*
 * orphan_xattrs.h - the extended attributes of an orphan, ACLs among them.
 *
 * They are in memory, in one immutable block that each change replaces; NULL is a block without
 * any. For each attribute it has the size of the name (u8), that of the value (u32), the name and
 * the value. A handover has the same bytes, so this is a released format.
 *
 * Any user can keep many removed files open, so a block is limited to ORPHAN_XATTRS_BYTES, and ACLs
 * alone may exceed that. If a file had more when it was removed, its block is *incomplete*: it has
 * those that fitted, and gives -ESTALE instead of claiming that there are no others.
 *
 * Any thread. The owner of a block serializes its changes.
 */
#ifndef RAFTFS_STORE_ORPHANS_ORPHAN_XATTRS_H
#define RAFTFS_STORE_ORPHANS_ORPHAN_XATTRS_H

#include "base/buf.h"
#include "store/apply/command.h"
#include "store/tables/tree.h"

enum { ORPHAN_XATTRS_BYTES = 32 * 1024 }; /* eight times what ext4 has space for */

/* Those of an inode of the tree. */
struct buf *orphan_xattrs_load(struct sql *sql, uint64_t ino);

/* 0 and a new reference in *value; -ENODATA; or -ESTALE. */
int orphan_xattrs_get(const struct buf *block, const char *name, struct buf **value);

/* As xattrs_list(). 0 or -ESTALE. */
int orphan_xattrs_list(const struct buf *block,
                       void (*each)(void *ctx, struct name name, size_t value_bytes), void *ctx);

/* The following replace *block, and give its reference back. */

/* Without any check. A NULL value removes the attribute. */
void orphan_xattrs_put(struct buf **block, struct name name, const void *value, size_t bytes);

/* SETXATTR or REMOVEXATTR, as the tree would answer it. An ACL changes attr->mode. */
int orphan_xattrs_apply(struct buf **block, const struct command *c, struct store_attr *attr);

/* After a change of mode. */
void orphan_xattrs_follow_mode(struct buf **block, uint32_t mode);

#endif
