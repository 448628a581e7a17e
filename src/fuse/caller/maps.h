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
    int count; /* 0 also if /proc does not tell */
    struct mapping *items;
};

struct maps maps_find(pid_t thread, struct file_filter filter);
void maps_free(struct maps *maps);

#endif
