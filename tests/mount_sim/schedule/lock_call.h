/* SPDX-License-Identifier: MIT */
/* lock_call.h - what the history records of flock(2) and fcntl(2), beside struct call. */
#ifndef RAFTFS_MOUNT_SIM_LOCK_CALL_H
#define RAFTFS_MOUNT_SIM_LOCK_CALL_H

#include <stdint.h>

/* As `last`: up to the end of the file, however long it grows. */
#define LOCK_TO_END INT64_MAX

struct lock_range {
    int64_t first, last;
    bool is_exclusive;
};

struct lock_call {
    enum { LOCK_TAKES, LOCK_RELEASES, LOCK_TESTS } action;
    enum { LOCK_FLOCK, LOCK_OF_PROCESS, LOCK_OF_OPEN_FILE } family;
    struct lock_range range;
    bool waits;
    uint64_t owner; /* the kernel's number, which commands have too */

    bool has_found; /* a test has found a lock in the way */
    struct lock_range found;
};

#endif
