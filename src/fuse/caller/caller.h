/* SPDX-License-Identifier: MIT */
/*
 * caller.h - who sent a request, and what /proc says of them.
 *
 * FUSE sends uid, gid and thread id. The rest is looked up while the caller waits for its answer,
 * so it can neither exit nor change. A thread id of 0 (another PID namespace) tells nothing. Any
 * thread; no lock may be held.
 */
#ifndef RAFTFS_FUSE_CALLER_H
#define RAFTFS_FUSE_CALLER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fuse/caller/credentials.h"
#include "fuse/caller/process.h"

/* What /proc/TID/fdinfo says of a descriptor. */
struct open_descriptor {
    int number;
    int flags;
    uint64_t ino; /* 0: it is closed */
    uint64_t position;
};

/* What /proc/TID/maps says of a mapped file. */
struct file_mapping {
    uint64_t address;
    dev_t device;
    uint64_t ino;
    bool writes; /* it is shared and writable */
};

/* As caller_list_descriptors(). Waits while another thread of the process is in munmap(2). */
int caller_list_mappings(pid_t thread, struct file_mapping **list);

/* A descriptor as far as /proc shows it. */
struct caller_descriptor {
    uint64_t nodeid;
    int flags;           /* access mode and O_APPEND count */
    bool at_start;       /* its position must be 0 */
    unsigned lookalikes; /* so many that match are known to be others */
    unsigned among;      /* only so many of the lowest descriptors are searched */
};

/* Whether the process has such a one: 1, 0, or -EACCES if that cannot be told. Not for the loop. */
int caller_has_descriptor(pid_t thread, const struct caller_descriptor *like);

/* Whether the descriptor with this number is such a one. Takes microseconds. */
bool caller_has_as(pid_t thread, int number, const struct caller_descriptor *like);

/* Where the thread sleeps: in a page fault of its own code, or elsewhere (or /proc does not tell).
 */
enum caller_activity { CALLER_RUNS, CALLER_FAULTS, CALLER_CALLS };
enum caller_activity caller_activity(pid_t thread);

/* Whether the lock for which the thread waits is to be an open file's (F_OFD_SETLKW). */
bool caller_locks_open_file(pid_t thread);

#endif
