/* SPDX-License-Identifier: MIT */
/*
 * maps.h - the mappings that a process has of certain files.
 *
 * Thread: an inquiry's. It waits while the process is in munmap(2) or execve(2), and those may wait
 * for writeback and FLUSH: the replies to these two must never depend on it.
 */
#ifndef RAFTFS_FUSE_CALLER_MAPS_H
#define RAFTFS_FUSE_CALLER_MAPS_H

#include "fuse/caller/descriptors.h"

struct mapping {
    uint64_t address;
    struct file_id file;
};

struct maps {
    bool is_known; /* not if /proc is closed, or the process is exiting or in execve(2) */
    int count;
    struct mapping *items;
};

/* The caller frees `items`. */
struct maps maps_find(pid_t thread, struct file_filter filter);

#endif
