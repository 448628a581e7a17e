/* SPDX-License-Identifier: MIT */
/*
 * directory_check.h - periodic checks of the data directory while the node runs.
 *
 * Open files outlive their names, so a node whose files were deleted, moved or replaced could go on
 * acknowledging writes that its next start will not find. Instead it refuses changes, and no longer
 * counts for commits or votes (raft/core/disk.c). The log also checks each write by itself.
 *
 * The same command may have run on every member, and then the open files are the last copy. So the
 * node keeps serving what it can. If only the log is lost, a backup still works. If more is, it
 * exits once another member has had the time to notice a loss of its own, and reports none.
 */
#ifndef RAFTFS_NODE_IDENTITY_DIRECTORY_CHECK_H
#define RAFTFS_NODE_IDENTITY_DIRECTORY_CHECK_H

#include <stdatomic.h>
#include <stdint.h>

struct node;

enum { NODE_WATCHED_FILES = 3 };

/* It only rises. */
enum directory_loss { LOST_NOTHING = 0, LOST_LOG, LOST_DIRECTORY };

struct directory_check {
    uint64_t inodes[NODE_WATCHED_FILES]; /* the main thread's; 0: not seen yet */
    const char *_Atomic missing_file;    /* other than the log; NULL: none */
    enum directory_loss loss;            /* as far as the loop has acted on it */
    uint64_t loss_us;                    /* when that last rose */
};

/* The main thread, once a second. May wait for the disk. */
void node_check_directory(struct node *node);

/* Acts on what that or the log has found. The loop's thread. */
void node_handle_missing_file(struct node *node);

#endif
