/* SPDX-License-Identifier: MIT */
/*
 * handle_handover.h - keeps handles, with their inodes and views, across a restart in place.
 *
 * A handle has one record in the handover, and so has an inode. Each folder fills in the fields of
 * its own member (file/handle.h). Rewrites, deferred changes, locks and special files have further
 * records, which their folders restore afterwards.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_HANDLE_HANDOVER_H
#define RAFTFS_FUSE_HANDLE_HANDOVER_H

struct handover;
struct mount;

void handle_save_all(struct mount *m, struct handover *h);
void handle_restore_all(struct mount *m, const struct handover *h);

#endif
