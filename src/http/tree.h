/* SPDX-License-Identifier: MIT */
/*
 * tree.h - from a key to its file, for every handler that touches keys.
 *
 * The kernel resolves the key with openat2(2), which refuses symbolic links and other mounts in any
 * component. The result is an O_PATH descriptor, which opens nothing: the handler looks at its type
 * first, and reopens only a regular file or a directory. So a rename in between cannot make it open
 * a FIFO or a device.
 *
 * Thread: a call's (mount.h).
 */
#ifndef RAFTFS_HTTP_TREE_H
#define RAFTFS_HTTP_TREE_H

#include <sys/stat.h>

#include "http/reply.h"

enum { TREE_LINK_BYTES = 32 };

struct tree_file {
    int fd; /* O_PATH; the caller closes it */
    struct stat stat;
    char link[TREE_LINK_BYTES]; /* a path in /proc that leads to this very inode */
};

/* 0 or -errno. A symbolic link in the last component is found, not followed. */
int tree_find(int root, const char *key, struct tree_file *file);

/* The same in this node's replica, without a barrier. */
int tree_find_local(int root, const char *key, struct tree_file *file);

/*
 * Opens a key for reading in this node's replica, which needs no quorum and waits for no rewrite.
 * `type` is S_IFREG or S_IFDIR. A descriptor, or -errno; -ENOENT also if it has another type.
 */
int tree_open_local(int root, const char *key, mode_t type);

/* The reply for a failed system call on a key. */
struct reply tree_failure(int error);

#endif
