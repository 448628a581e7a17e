/* SPDX-License-Identifier: MIT */
/*
 * inode_paths.h - the paths of some inodes, for a query.
 *
 * A directory's row has its parent but not its name, which takes a scan of that parent. A file's
 * row has neither, so that takes a scan of all names. So the inodes are collected first, and
 * nothing is scanned twice. A file with several names gets one of them.
 *
 * Thread: one, within one read transaction.
 */
#ifndef RAFTFS_STORE_INODE_PATHS_H
#define RAFTFS_STORE_INODE_PATHS_H

#include "base/array.h"
#include "base/map.h"
#include "store/sqlite/sql.h"

struct inode_paths {
    struct sql *sql;
    struct map steps;     /* the inodes, and the directories above them */
    size_t unnamed_files; /* among those */
    struct array path;
};

void inode_paths_init(struct inode_paths *paths, struct sql *sql);
void inode_paths_close(struct inode_paths *paths);

void inode_paths_add(struct inode_paths *paths, uint64_t ino);

/* Does all the scans now, which inode_paths_get() would do when it needs them. */
void inode_paths_scan(struct inode_paths *paths);

/*
 * Of an inode that was added: from the root, without a leading slash, and valid until the next
 * call. NULL if it has no name, or if the path is longer than `most_bytes`.
 */
const char *inode_paths_get(struct inode_paths *paths, uint64_t ino, size_t most_bytes);

#endif
