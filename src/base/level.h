/* SPDX-License-Identifier: MIT */
/*
 * level.h - the feature level of a cluster: what every member of it understands.
 *
 * A cluster is upgraded a node at a time, so two releases run side by side. What is replicated, and
 * what must come out the same on every replica, is therefore of the cluster's level and not of the
 * program's: the commands that are proposed, what applying them gives, fingerprints, and the format
 * of snapshots that are sent to others.
 *
 *     level  understood from   adds
 *     0      commit 7478b5e    store format 3, log format 2, protocol 5
 *     1      commit 0730486    store format 4: an older release does not open it;
 *                              an unknown command stops a node, and is never skipped;
 *                              stamps follow the leader's clock (store/apply/apply.c);
 *                              CREATE leaves another user's file in a sticky directory to a
 *                              caller whom the kernel has checked (store/apply/apply_names.c);
 *                              the operations whose rows say so (store/apply/operations.c);
 *                              default ACLs are inherited (store/apply/acl.h);
 *                              holes are counted (store/tables/content.c)
 *                              locks, and a lease in commands (store/locks/locks.h);
 *                              files that expire (store/apply/expiry.h);
 *                              the node that last changed a file (store/tables/tree.h)
 *     2      version 0.2.0     rewrites (store/apply/rewrites.h);
 *                              queues of lock waiters (store/locks/lock_queue.h);
 *                              LMDB is one node's at a time (store/locks/shm_names.h);
 *                              transactions (store/apply/transaction.h);
 *                              RENEW, and TTLs such as 1h30m (store/apply/expiry.h);
 *                              TICK (store/apply/elapsed.h);
 *                              expiry on its setter's authority (store/apply/setter.h);
 *                              CREATE may find the inode that it names (store/apply/apply.c);
 *                              the caller's capabilities in commands (store/apply/permit.h)
 *                              follower read leases, and their messages (raft/core/grant.c)
 *     3      version 0.3.0     rename keeps the cookie of a replaced name (store/tables/tree.h);
 *                              RESUME_WAIT (store/locks/locks.h);
 *                              transactions on modes, links and subtrees (store/apply/steps.h);
 *                              a removed member's session ends (store/apply/session.h);
 *                              FORGET_HISTORY (store/apply/capture.h);
 *                              root has only the capabilities that it lists (store/apply/permit.h);
 *                              the close of a rewrite that ended early (store/apply/rewrites.h)
 *                              volumes, quotas and credentials (store/fleet.h)
 *
 * The level is part of the replicated configuration (struct raft_config). It starts at 0, and the
 * leader raises it, permanently, once every member has announced a release that supports the
 * next one. A rule that a level changes asks for the level in force where it is applied:
 *
 *     if (t->level >= 1)
 */
#ifndef RAFTFS_BASE_LEVEL_H
#define RAFTFS_BASE_LEVEL_H

enum {
    LEVEL_REWRITES = 2,
    LEVEL_LOCK_QUEUES = 2,
    LEVEL_TRANSACTIONS = 2,
    LEVEL_READ_LEASES = 2,
    LEVEL_STABLE_COOKIES = 3,
    LEVEL_ROOT_CAPABILITIES = 3,
    LEVEL_CLOSE_EVENTS = 3,
    LEVEL_RESUMED_WAITS = 3,
    LEVEL_REMOVAL_ENDS_SESSION = 3,
    LEVEL_VOLUMES = 3,
    LEVEL_TREE_STEPS = 3,
    LEVEL_HISTORY = 3,
    LEVEL_CONFIG_CHECKSUM = 3,
    LEVEL_HIGHEST = 3, /* that this program understands */
};

#endif
