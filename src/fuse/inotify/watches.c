/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/watches.h"

#include <sys/sysmacros.h>

#include "base/memory.h"
#include "fuse/caller/descriptors.h"
#include "fuse/caller/process.h"
#include "fuse/nodeid.h"

void watches_init(struct watches *w, unsigned major, unsigned minor)
{
    w->device = makedev(major, minor);
    map_init(&w->inodes);
}

static void remove_unfound(struct watches *w)
{
    map_for_each (link, &w->inodes) {
        struct watch *watch = map_entry(link, struct watch, link);
        if (watch->found) {
            watch->found = false;
        } else {
            map_remove(&w->inodes, link);
            memory_free(watch);
        }
    }
}

void watches_free(struct watches *w)
{
    remove_unfound(w); /* between scans, that is all */
    map_close(&w->inodes);
}

bool watches_inode(const struct watches *w, uint64_t ino)
{
    return map_find(&w->inodes, ino);
}

static void add_inode(void *ctx, uint64_t ino)
{
    struct watches *w = ctx;
    if (ino == 0 || nodeid_is_local(ino) || nodeid_is_special(ino))
        return;
    struct watch *watch = map_entry(map_find(&w->inodes, ino), struct watch, link);
    if (!watch) {
        watch = memory_alloc(sizeof(*watch));
        watch->is_new = true;
        map_insert(&w->inodes, ino, &watch->link);
    } else if (!watch->found) {
        watch->is_new = false;
    }
    watch->found = true;
}

static bool scan_process(void *ctx, pid_t process)
{
    const struct watches *w = ctx;
    descriptors_find_watches(process, w->device, add_inode, ctx);
    return false;
}

void watches_scan(struct watches *w)
{
    process_find(scan_process, w);
    remove_unfound(w);
}
