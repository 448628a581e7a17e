/* SPDX-License-Identifier: MIT */
/* handover_attr.h - attributes in the layout of formats/handover.h. Pure. */
#ifndef RAFTFS_STORE_HANDOVER_ATTR_H
#define RAFTFS_STORE_HANDOVER_ATTR_H

#include "formats/handover.h"
#include "store/types.h"

static inline struct handover_attr handover_attr_save(const struct store_attr *a)
{
    return (struct handover_attr){.ino = a->ino,
                                  .mode = a->mode,
                                  .uid = a->uid,
                                  .gid = a->gid,
                                  .nlink = a->nlink,
                                  .size_bytes = a->size_bytes,
                                  .atime_ns = a->atime_ns,
                                  .mtime_ns = a->mtime_ns,
                                  .ctime_ns = a->ctime_ns,
                                  .version = a->version,
                                  .blocks = a->blocks,
                                  .rdev = a->rdev,
                                  .has_xattrs = a->has_xattrs,
                                  .rewriting = a->rewriting,
                                  .ordinal = a->ordinal};
}

static inline struct store_attr handover_attr_restore(const struct handover_attr *a)
{
    return (struct store_attr){.ino = a->ino,
                               .mode = (uint32_t)a->mode,
                               .uid = (uint32_t)a->uid,
                               .gid = (uint32_t)a->gid,
                               .nlink = (uint32_t)a->nlink,
                               .size_bytes = a->size_bytes,
                               .atime_ns = a->atime_ns,
                               .mtime_ns = a->mtime_ns,
                               .ctime_ns = a->ctime_ns,
                               .version = a->version,
                               .blocks = a->blocks,
                               .rdev = (uint32_t)a->rdev,
                               .has_xattrs = (uint8_t)a->has_xattrs,
                               .rewriting = (uint8_t)a->rewriting,
                               .ordinal = (uint16_t)a->ordinal};
}

#endif
