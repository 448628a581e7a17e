/* SPDX-License-Identifier: MIT */
/*
 * watches.h - the inodes of this mount that are watched with inotify(7).
 *
 * /proc/PID/fdinfo shows the watches of the processes that the daemon may inspect: all of them for
 * root, otherwise the user's own.
 *
 * Thread: the relay's.
 */
#ifndef RAFTFS_FUSE_INOTIFY_WATCHES_H
#define RAFTFS_FUSE_INOTIFY_WATCHES_H

#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"
#include "fuse/inotify/recent_callers.h"

struct watch {
    struct map_link link; /* by inode */
    bool is_new;          /* the last scan was the first to find it */
    bool found;           /* by the scan that runs */
};

struct watches {
    dev_t device; /* the mount's */
    struct map inodes;
    uint64_t cpu_us; /* that the last scan or probe took, on an inquiry's thread */
};

void watches_init(struct watches *w, dev_t device);
void watches_free(struct watches *w);

/* Scans all processes again. If /proc blocks, the watches stay as they were. */
void watches_scan(struct watches *w);

/* Whether one of these threads has a watch that the last scan has not found. */
bool watches_probe(struct watches *w, const pid_t threads[RECENT_CALLERS]);

bool watches_inode(const struct watches *w, uint64_t ino);

#endif
