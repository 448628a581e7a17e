/* SPDX-License-Identifier: MIT */
/*
 * txn_pool.h - runs concurrent transactions without looking .raft/txn up for each.
 *
 * Each lookup of that name gives another inode (fuse/special/special_names.c). So concurrent
 * lookups invalidate each other's dentry and repeat: with 16 writers, that was most of the FUSE
 * requests. While transactions overlap, a *pool* keeps such inodes as O_PATH descriptors, and each
 * is reopened by one transaction at a time. The last transaction or hold closes them, so an idle
 * server never delays an umount.
 *
 * Thread: a call's (mount.h).
 */
#ifndef RAFTFS_HTTP_TXN_POOL_H
#define RAFTFS_HTTP_TXN_POOL_H

#include "access/txn_client.h"

/* As txn_run_at(). */
int txn_pool_run(int root, const struct txn_script *script, enum txn_wanted wanted,
                 struct txn_reply *reply);

/* Keeps the pool between the transactions of one request. Any thread. */
void txn_pool_hold(void);
void txn_pool_release(void);

#endif
