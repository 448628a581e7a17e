/* SPDX-License-Identifier: MIT */
/*
 * expiry_authority.h - on whose authority a file expires.
 *
 * Expiry deletes a file later, perhaps one that did not exist when the attribute was set, and
 * wherever it has been moved since. So the credentials of the *setter* are recorded beside the TTL
 * or lease attribute, and inherited with it. A file that is due is deleted only if it is the
 * setter's own, or if the setter could reach and unlink all its names at that moment.
 *
 * A setter may have been given a directory that it cannot reach from the root, by a bind mount or a
 * descriptor. The lowest ancestor that it could not search then is its *boundary*; paths are
 * checked only below that.
 *
 * A record is an extended attribute in XATTRS_HIDDEN. There is none for root with its capabilities,
 * and none was made before feature level 2; without one, nothing is checked.
 *
 * Thread: the applying one.
 */
#ifndef RAFTFS_STORE_APPLY_EXPIRY_AUTHORITY_H
#define RAFTFS_STORE_APPLY_EXPIRY_AUTHORITY_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/*
 * In a volume, only this many directories are checked for each name of a file that is due; further
 * ones count as closed to the setter. No path is that deep, but a client can nest 100,000
 * directories by renames. Setting the attribute can be repeated at will, so it is refused beyond
 * this many in all.
 *
 * Below LEVEL_EXPIRY_OF_MANY_NAMES nothing is refused. A file stays if it has more names than this,
 * or more directories above all of them.
 */
enum { EXPIRY_AUTHORITY_CHECKS = 2048 };

/* In all of these, `attribute` is EXPIRY_TTL or EXPIRY_LEASE, and the caller updates the inode. */
[[nodiscard]] int expiry_authority_record(struct txn *t, struct inode *inode, struct name attribute,
                                          const struct command_caller *setter); /* 0 or -E2BIG */
void expiry_authority_forget(struct txn *t, struct inode *inode, struct name attribute);
void expiry_authority_inherit(struct txn *t, const struct inode *dir, struct inode *inode,
                              struct name attribute);

bool expiry_authority_may_delete(struct txn *t, const struct inode *inode, struct name attribute);

#endif
