/* SPDX-License-Identifier: MIT */
/*
 * entry_replies.h - replies that give the kernel an inode reference, and FORGET, which drops it.
 *
 * All of them pass here, so that this node knows which inodes and names its kernel holds
 * (cache/kernel_cache_record.h), and keeps those inodes when they leave the tree (kept.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_ENTRY_REPLIES_H
#define RAFTFS_FUSE_ENTRY_REPLIES_H

#include "fuse/request/request.h"

/* Answers with the inode under r->name. */
void entry_reply(struct request *r, const struct store_attr *attr);

/*
 * The same for LOOKUP and r->result.attr. If the store is just removing that inode and has decided
 * not to keep it, the flow is retried instead, a moment later.
 */
void entry_reply_lookup(struct request *r);

/*
 * Answers with r->nodeid itself and r->result.attr, or with the error in r->status. The kernel has
 * that inode already, and drops the new name after its use (cache/own_descriptor.h).
 */
void entry_reply_again(struct request *r);

/* As entry_reply(), for CREATE. False if the caller is gone: then no RELEASE will come. */
bool entry_reply_create(struct request *r, const struct store_attr *attr);

/* The entries of a READDIRPLUS are about to be its answer: they get kernel IDs and timeouts. */
void entry_note_listing(const struct request *r, char *entries, size_t bytes);

void entry_forget(struct mount *m, uint64_t nodeid, uint64_t lookups);

#endif
