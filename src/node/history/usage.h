/* SPDX-License-Identifier: MIT */
/* usage.h - how much history a node keeps (recorder.h), for health and metrics. */
#ifndef RAFTFS_NODE_HISTORY_USAGE_H
#define RAFTFS_NODE_HISTORY_USAGE_H

#include <stdint.h>

enum recorder_fault {
    RECORDER_SOUND,  /* or off */
    RECORDER_SHRUNK, /* the disk has lowered its limit, and that has evicted changes */
    RECORDER_DISK_FULL,
    RECORDER_FAILED,
};

struct recorder_usage {
    enum recorder_fault fault;
    int cause;          /* of RECORDER_FAILED, by disk_error_probe() */
    uint64_t shrunk_ms; /* for how long it has been RECORDER_SHRUNK */
    uint64_t file_bytes;
    uint64_t limit_bytes;  /* in effect; 0: nothing is recorded */
    uint64_t wanted_bytes; /* -o history */
};

#endif
