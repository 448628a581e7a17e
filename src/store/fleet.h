/* SPDX-License-Identifier: MIT */
/*
 * fleet.h - the store's interface for volumes.
 *
 * A *volume* is a directory whose tree is closed, and has quotas (tables/volumes.h). Threads and
 * errors are as for the queries of store.h. All of this needs LEVEL_VOLUMES; below it there are no
 * volumes.
 */
#ifndef RAFTFS_STORE_FLEET_H
#define RAFTFS_STORE_FLEET_H

#include "store/store.h"

enum {
    STORE_MAX_VOLUMES = 10000,
    STORE_VOLUME_FIRST_FILES = 10000, /* that a directory may have when it becomes a volume */
    STORE_DEFAULT_QUOTA_BYTES = 1 << 30,
    STORE_DEFAULT_QUOTA_FILES = 100000,
};

#define STORE_MAX_QUOTA ((uint64_t)1 << 60)

struct store_volume {
    uint32_t id;    /* never reused */
    uint64_t root;  /* its directory */
    uint64_t bytes; /* sizes of files and symlinks, names and values of extended attributes */
    uint64_t files; /* names below the root, and files without a name */
    uint64_t quota_bytes;
    uint64_t quota_files;
    uint64_t changed; /* the index of its last change */
    uint64_t marks;   /* files that are being rewritten */
};

/* The volume that the inode is in, or whose root it is. -ENOENT: there is none. */
int store_volume_of(struct store *store, uint64_t ino, struct store_volume *volume);

/* In order of creation. `path` leads from the mount's root, and has no leading slash. */
typedef void store_volume_fn(void *ctx, const struct store_volume *volume, const char *path);
int store_list_volumes(struct store *store, store_volume_fn *each, void *ctx);

#endif
