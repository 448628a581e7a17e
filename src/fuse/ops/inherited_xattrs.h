/* SPDX-License-Identifier: MIT */
/*
 * inherited_xattrs.h - the extended attributes that a new file will get from its directory.
 *
 * They answer for a file whose creation has failed and will be repeated (file/deferred.h).
 *
 * Any thread that may ask the store.
 */
#ifndef RAFTFS_FUSE_OPS_INHERITED_XATTRS_H
#define RAFTFS_FUSE_OPS_INHERITED_XATTRS_H

#include <stdint.h>

struct buf;
struct store;

struct heir {
    uint64_t parent;
    uint32_t mode;
};

/* As store_getxattr() and store_listxattr(). */
int inherited_xattrs_value(struct store *store, struct heir heir, const char *name,
                           struct buf **value);
int inherited_xattrs_names(struct store *store, struct heir heir, struct buf **names);

#endif
