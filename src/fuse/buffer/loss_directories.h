/* SPDX-License-Identifier: MIT */
/*
 * loss_directories.h - a directory whose removal is lost works again.
 *
 * The kernel allows no new name in a directory that it has seen removed, and keeps that inode while
 * a process is in it. So the directory gets another inode, by a cache number (continuity/epoch.h),
 * until the kernel has forgotten it. The record (loss_record.h) has that number for later daemons.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_DIRECTORIES_H
#define RAFTFS_FUSE_BUFFER_LOSS_DIRECTORIES_H

#include "fuse/buffer/layer.h"
#include "fuse/buffer/loss_record.h"

/* Before the volume's pending changes are dropped (store/predict/overlay.h). */
void loss_directories_revive(struct buffer *b, struct ledger_loss *loss);

/* The record is an earlier daemon's. */
void loss_directories_inherit(struct buffer *b);

#endif
