/* SPDX-License-Identifier: MIT */
/*
 * flusher.h - makes the kernel write dirty pages back in large requests when it invalidates them.
 *
 * Before the kernel drops a dirty page, for a notification (notify.h) or for open(2), it *launders*
 * it: it sends a WRITE of that one page, and waits for the reply. That is one commit after another,
 * for each 4 KiB, while unlocks and other invalidations wait. No notification asks for ordinary
 * writeback, which sends concurrent requests of 1 MiB. syncfs(2) does.
 *
 * So a run of single pages, one at a time and ascending within each file, starts a child process
 * that calls syncfs(2) on the mount. The run's latest WRITE is held until the child opens the root.
 * The child only saves time: no WRITE is answered before it is committed, and without the child the
 * kernel launders the rest. It is no thread, because it may sleep uninterruptibly until we reply.
 *
 * An unlock cannot write back by itself instead. syncfs(2) only starts FUSE's writeback, and would
 * cost a process each time. fsync(2) needs an open of each file, takes the inode's lock, consumes
 * the error that the program's close(2) has to report, and leaves the pages mapped, so that later
 * stores would go unnoticed (mappings.h). Opens and remote changes launder pages in any case.
 *
 *     IDLE -> STARTING -> SYNCING -> IDLE
 *
 * Thread: the loop's, except flusher_main().
 */
#ifndef RAFTFS_FUSE_PAGES_FLUSHER_H
#define RAFTFS_FUSE_PAGES_FLUSHER_H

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
    uint32_t peak;        /* of `writebacks`: the kernel has at least so many slots */
    uint32_t run_pages;
    uint64_t run_nodeid;
    uint64_t run_offset; /* of its last page */
};

/* The state of one flusher_await(). */
struct flusher_wait {
    struct mount *mount;
    void (*done)(struct flusher_wait *wait);
    uint64_t nodeid;
    struct timer timer;
    uint64_t until_us; /* when its last round begins */

    /* The round. */
    uint64_t answered; /* the flusher's count, when it began */
    uint64_t ended;    /* requests of any kind, likewise */
    uint64_t read_us;  /* when all WRITEs that had been sent by then were read; 0: not yet */
    bool was_full;     /* so many that others may have had no slot */
};

/* A WRITE of dirty pages has arrived. The flow resumes, now or later. */
void flusher_admit(struct request *r);
void flusher_note_answered(struct request *r);

/* An FSYNC ends the run: msync(2) has asked for its pages. */
void flusher_note_fsync(struct mount *m);
void flusher_note_opendir(struct mount *m, pid_t thread);

/*
 * Older kernels, 6.1 among them, drop a page as soon as its WRITE is queued, unless they launder
 * it. So the end of an invalidation does not mean that its pages are written back. `done` runs,
 * never within this call, once the WRITEs that are queued now have been read, and those of `nodeid`
 * (0: of any file) answered. That takes several rounds if the kernel may have more of them than
 * slots. Rounds end in time, since other writers may keep it so for ever.
 */
void flusher_await(struct mount *m, struct flusher_wait *wait, uint64_t nodeid,
                   void (*done)(struct flusher_wait *wait));

/* No request is read any more. */
void flusher_leave(struct mount *m);

/* The child's main(). */
int flusher_main(const char *mountpoint, const char *device);

#endif
