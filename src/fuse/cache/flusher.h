/* SPDX-License-Identifier: MIT */
/*
 * flusher.h - makes the kernel write dirty pages back in large requests when it invalidates them.
 *
 * Before the kernel drops a dirty page, for a notification (notify.h) or for open(2), it *launders*
 * it: it sends a WRITE of that one page, and waits for the reply. That is one commit after another,
 * for each 4 KiB, while unlocks and other invalidations wait. No notification asks for ordinary
 * writeback, which sends concurrent requests of 1 MiB. syncfs(2) does.
 *
 * So a *run* of single pages, one at a time and ascending in one file, starts a child process that
 * calls syncfs(2) on the mount. The run's latest WRITE is held until the child opens the root. The
 * child only saves time: no WRITE is answered before it is committed, and without the child the
 * kernel launders the rest. It is no thread, because it may sleep uninterruptibly until we reply.
 *
 *     IDLE -> STARTING -> SYNCING -> IDLE
 *
 * Thread: the loop's, except flusher_main().
 */
#ifndef RAFTFS_FUSE_CACHE_FLUSHER_H
#define RAFTFS_FUSE_CACHE_FLUSHER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fuse/request/timer.h"

/* The child's argv[0]. The mount point and its device number follow. */
#define FLUSHER_NAME "raftfs-flush"

struct mount;
struct request;

enum flusher_state { FLUSHER_IDLE, FLUSHER_STARTING, FLUSHER_SYNCING };

/* A mount's. Unless it is idle, it counts as running (mount_state.h). */
struct flusher {
    enum flusher_state state;
    pid_t child;
    struct timer poll;
    uint32_t polls;
    struct request *held; /* while STARTING */
    uint32_t writebacks;  /* WRITEs of dirty pages that are not answered */
    uint64_t answered;    /* and those that are */
    uint32_t run_pages;
    uint64_t run_nodeid;
    uint64_t run_offset; /* of its last page */
};

/* A WRITE of dirty pages has arrived. `then` runs, now or later. Takes r->cleanup. */
void flusher_admit(struct request *r, void (*then)(struct request *r));

/* An FSYNC ends the run: msync(2) has asked for its pages. */
void flusher_note_fsync(struct mount *m);
void flusher_note_opendir(struct mount *m, pid_t thread);

/* Whether a WRITE of dirty pages that was read by then (clock_mono_us()) is not answered yet. */
bool flusher_has_writeback(const struct mount *m, uint64_t read_by_us);

/* No request is read any more. */
void flusher_leave(struct mount *m);

/* The child's main(). */
int flusher_main(const char *mountpoint, const char *device);

#endif
