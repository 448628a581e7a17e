/* SPDX-License-Identifier: MIT */
/*
 * expiry.h - files that go by themselves: some time after their last change, or with their node.
 *
 * Two extended attributes ask for it:
 *
 *     user.raftfs.ttl     30s, 5m, 2h, …: the file goes when it has not been changed for so long
 *     user.raftfs.lease   it goes when the node is gone that set this, as locks do (lock_leases.h)
 *
 * A directory hands both down to the files and directories that are made in it, and stays itself.
 * A file that has one of them has a row besides: its ttl, the index of its last change, and the
 * lease under which a session holds it. What goes is the inode, with all its names. If the
 * attribute's setter may not delete it (setter.h), the file stays and loses the attribute.
 *
 * No rule may ask a clock. So the leader finds out what has had its time (node/requests/expiring.h)
 * and proposes EXPIRE, which names the last change that it knows of, and does nothing if there was
 * a later one.
 *
 * What a session holds goes in the command that ends its lease, or the session. Nothing else is
 * applied meanwhile, so these are only so many files; the leader finds the rest, too. If one of
 * those is changed before it goes, it stays, held by the session that has changed it.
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

/* A ttl as people write it, in seconds; 0: it makes no sense. */
uint64_t expiry_parse_ttl(const char *text, size_t bytes);

/* Whether SETXATTR may give the inode this attribute out of EXPIRY_SPACE: 0 or a negative errno. */
int expiry_check(struct txn *t, const struct command *c, const struct inode *inode);

/* Such an attribute was set or removed. `takes`: it is the lease, which is the caller's now. */
void expiry_follow(struct txn *t, const struct inode *inode, bool takes);

/* The new inode gets what `dir` hands down. */
void expiry_inherit(struct txn *t, const struct inode *dir, struct inode *inode);

/* An inode that has extended attributes is changed, or goes. */
void expiry_note_change(struct txn *t, const struct inode *inode);
void expiry_forget(struct txn *t, uint64_t ino);

/* What the session holds under this lease goes, or is due from now on. False: it held nothing. */
enum { EXPIRY_AT_ONCE = 64 };
bool expiry_end_lease(struct txn *t, uint64_t session, uint64_t lease);

tree_scrub_fn expiry_scrub_row;

/* The shortest TTL in use that is longer than this one; 0: there is none. */
uint64_t expiry_next_ttl(struct sql *sql, uint64_t ttl_s);

/* For store_find_expired(). */
uint32_t expiry_find(struct sql *sql, const struct store_ages *ages, struct store_expired *found,
                     uint32_t room);

#endif
