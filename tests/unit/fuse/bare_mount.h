/* SPDX-License-Identifier: MIT */
/* bare_mount.h - a mount that is not mounted, for the tests of one module. */
#ifndef RAFTFS_TESTS_BARE_MOUNT_H
#define RAFTFS_TESTS_BARE_MOUNT_H

#include "base/memory.h"
#include "fuse/cache/layer.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"
#include "fuse/pages/layer.h"
#include "fuse/request/layer.h"

/* It has the rooms of the lower folders, all zero. memory_free() frees it with them. */
[[nodiscard]] static inline struct mount *bare_mount_new()
{
    struct {
        struct mount mount;
        struct file_layer files;
        struct pages_layer pages;
        struct cache_layer cache;
        struct request_layer requests;
        struct epoch epoch;
        struct timers timers;
    } *all = memory_zalloc(sizeof(*all));
    all->mount = (struct mount){.files = &all->files,
                                .pages = &all->pages,
                                .cache = &all->cache,
                                .requests = &all->requests,
                                .epoch = &all->epoch,
                                .timers = &all->timers};
    all->pages.mount = all->requests.mount = all->epoch.mount = &all->mount;
    return &all->mount;
}

#endif
