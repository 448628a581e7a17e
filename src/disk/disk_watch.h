/* SPDX-License-Identifier: MIT */
/*
 * disk_watch.h - notices disk calls that hang or keep failing, on whichever file.
 *
 * No request waits for a checkpoint, a snapshot, the history or DIR/identity, so a node serves well
 * while one of them is stuck, until its disk is full or it restarts. Their calls are therefore
 * bracketed, and `health:` names the file:
 *
 *     struct disk_call call;
 *     disk_call_begin(&call, path);
 *     return disk_call_end(&call, fsync(fd) < 0 ? -errno : 0);
 *
 * A single failure is only its caller's to log. So that a lasting one is seen, a caller must try
 * again within DISK_RETRY_S. Lack of space is no failure here, since it is reported by itself. The
 * Raft log is watched by the core (raft/core/disk.c).
 *
 * The state belongs to the process. Any thread.
 */
#ifndef RAFTFS_DISK_DISK_WATCH_H
#define RAFTFS_DISK_DISK_WATCH_H

#include <stdint.h>

#include "base/list.h"
#include "base/text.h"

enum {
    DISK_RETRY_S = 2,
    DISK_STALL_S = 10,   /* of one call */
    DISK_FAILING_S = 5,  /* from the first failure to the last */
    DISK_RECOVERY_S = 15 /* without a failure */
};

struct disk_call {
    struct list_link link;
    const char *path;
    uint64_t began_us;
};

/* `path` must outlive the call. */
void disk_call_begin(struct disk_call *call, const char *path);

/* Takes 0 or a negative errno, and returns it. */
int disk_call_end(struct disk_call *call, int status);

/* The same at a given time, for tests. */
int disk_call_end_at(struct disk_call *call, int status, uint64_t now_us);

/* Whether a call has taken DISK_STALL_S, and still does. */
bool disk_watch_is_stalled(uint64_t now_us);

enum disk_watch_state { DISK_WATCH_OK, DISK_WATCH_STALLED, DISK_WATCH_FAILING };

/* Adds the text for `health:`, unless it returns DISK_WATCH_OK. */
enum disk_watch_state disk_watch_describe(struct text *t, uint64_t now_us);

#endif
