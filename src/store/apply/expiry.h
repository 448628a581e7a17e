/* SPDX-License-Identifier: MIT */
/*
 * expiry.h - files that expire: some time after their last change, or when their node dies.
 *
 * Two extended attributes request it:
 *
 *     user.raftfs.ttl     30s, 5m, 2h, …: the file is deleted once it is unchanged for that long
 *     user.raftfs.lease   an *ephemeral* file: it is deleted when the lock lease of the node that
 *                         set the attribute ends (lock_leases.h)
 *
 * Files and directories inherit both from the directory in which they are created; a directory
 * never expires. An expiring file also has a row with its TTL, the index of its last change, and
 * the lock lease under which a session holds it. Expiry deletes the inode with all its names. If
 * the attribute's setter may not delete it (expiry_authority.h), the file stays and loses the
 * attribute.
 *
 * Rules must not read a clock. So the leader finds the files that are due
 * (node/duties/file_expiry.h) and proposes EXPIRE, which names the last change that the leader
 * knows, and does nothing if there was a later one.
 *
 * A session's ephemeral files are deleted by the command that ends its lease or the session. That
 * blocks other commands, so it deletes at most EXPIRY_AT_ONCE; the leader expires the rest. If one
 * of those is changed first, it stays, held by the session that changed it.
 *
 * A file in a delegated volume is left to the leader too, and EXPIRE fails with -EBUSY until the
 * holder has returned the volume (delegation.h).
 */
#ifndef RAFTFS_STORE_APPLY_EXPIRY_H
#define RAFTFS_STORE_APPLY_EXPIRY_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

#define EXPIRY_SPACE "user.raftfs."
#define EXPIRY_TTL   EXPIRY_SPACE "ttl"
#define EXPIRY_LEASE EXPIRY_SPACE "lease"

#define EXPIRY_LONGEST_S ((uint64_t)100 * 365 * 24 * 3600)

/*
 * The rules (apply.h) of EXPIRE, and of RENEW, which restarts a file's ttl and changes nothing
 * else. An open(2) whose truncation is deferred sends it.
 */
int expiry_expire(struct txn *t, const struct command *c, struct store_result *r);
int expiry_renew(struct txn *t, const struct command *c, struct store_result *r);

/* Parses a TTL into seconds; 0 if it is invalid. */
uint64_t expiry_parse_ttl(const char *text, size_t bytes);

/* Whether SETXATTR may set this attribute of EXPIRY_SPACE: 0 or a negative errno. */
int expiry_check(struct txn *t, const struct command *c, const struct inode *inode);

/* Call after such an attribute was set or removed. `takes`: the caller now holds the lease. */
void expiry_follow(struct txn *t, const struct inode *inode, bool takes);

/* The new inode inherits the attributes of `dir`. */
void expiry_inherit(struct txn *t, const struct inode *dir, struct inode *inode);
uint64_t expiry_inherited_bytes(struct txn *t, const struct inode *dir, uint32_t mode);

/* Call when an inode with extended attributes is changed. */
void expiry_note_change(struct txn *t, const struct inode *inode);

/*
 * Deletes the files that the session holds under this lease, or makes them due. False: it held
 * none.
 */
enum { EXPIRY_AT_ONCE = 64 };
bool expiry_end_lease(struct txn *t, uint64_t session, uint64_t lease);

#endif
