/* SPDX-License-Identifier: MIT */
/*
 * directory_check.h - periodic checks of the data directory while the node runs.
 *
 * Open files outlive their names, so a node whose directory was deleted, moved or replaced could go
 * on acknowledging writes that its next start will not find. It exits instead. The only member of a
 * cluster holds the last copy of the data in those files: it refuses changes and keeps serving
 * reads, so that the data can be copied out.
 */
#ifndef RAFTFS_NODE_IDENTITY_DIRECTORY_CHECK_H
#define RAFTFS_NODE_IDENTITY_DIRECTORY_CHECK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct node;

enum { NODE_WATCHED_FILES = 2 };

struct directory_check {
    uint64_t inodes[NODE_WATCHED_FILES]; /* the main thread's */
    const char *_Atomic missing_file;    /* NULL: none */
    bool lost;                           /* the loop has acted on that */
    atomic_bool key_dropped;             /* the directory ran with -key, and now does not */
};

/* The main thread, once a second. May wait for the disk. */
void node_check_directory(struct node *node);

/* Acts on what that found. The loop's thread. */
void node_handle_missing_file(struct node *node);

#endif
