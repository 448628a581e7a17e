/* SPDX-License-Identifier: MIT */
/*
 * capability_removal.h - keeps the kernel's own removal of a file capability from failing a call.
 *
 * With a truncation, a chown and some writes, the kernel asks for the size of security.capability.
 * If there is one, it sends REMOVEXATTR, and any error of that fails the call (setattr_prepare).
 * The store removes the capability with the change anyway, so the request must not fail because
 *
 * - the capability has gone meanwhile, or this replica was behind;
 * - a client may not remove it; or
 * - the truncation is deferred. To commit it now would also separate it from its first write.
 *
 * A program's removexattr(2) sends the same request, and keeps its errors. It does not follow such
 * a question, since getxattr(2) always goes on to read the value (vfs_getxattr_alloc).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_CAPABILITY_REMOVAL_H
#define RAFTFS_FUSE_OPS_CAPABILITY_REMOVAL_H

struct request;

/* Whether a GETXATTR may be the kernel's question. */
bool capability_removal_may_follow(const struct request *r);

/* A GETXATTR is about to be answered with r->status. */
void capability_removal_note_answer(const struct request *r);

/* Whether a REMOVEXATTR is the kernel's own. Once for each. */
bool capability_removal_is_kernels(const struct request *r);

/* If so, whether it is left to the change. */
bool capability_removal_is_needless(const struct request *r);

#endif
