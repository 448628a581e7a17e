/* SPDX-License-Identifier: MIT */
/*
 * fenced_processes.h - the set of processes that have a lost descriptor (fence.h), for an operator.
 *
 * A scan (process_scan.h) and a search for previous (previous_holders.h) fill it, so it has idle
 * processes too: one that holds a lock only to be the single instance never gets an error. A
 * refused change adds its caller. Of several holders in a line of descent only the highest is a
 * member, since that one has to be restarted. A member that no survey has found causes one, for its
 * mappings.
 *
 * A member is listed in .raft/locks, and examined once a second until it is no longer fenced. It
 * may have left its descriptor to a daemon, so another scan follows. Many programs recover or
 * exit at their first EIO. So the log, `health:` and the metric only *name* a member that is still
 * fenced at its first examination.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCED_PROCESSES_H
#define RAFTFS_FUSE_FENCE_FENCED_PROCESSES_H

#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"
#include "fuse/request/timer.h"

struct process_scan;
struct mount;

struct fenced_process {
    pid_t process; /* 0: all in other PID namespaces */
    uint64_t ino;  /* of one of its lost descriptors */
};

/* A mount's. */
struct fenced_processes {
    struct map members; /* by process */
    struct timer search;
};

void fenced_processes_note(struct mount *m, struct fenced_process fenced);
void fenced_processes_note_all(struct mount *m, const struct process_scan *scan);

/* Looks for members in a second, if any lock is still lost. */
void fenced_processes_search(struct mount *m);

void fenced_processes_each(const struct mount *m,
                           void (*each)(void *ctx, struct fenced_process fenced), void *ctx);

/* Once no timer runs. */
void fenced_processes_free(struct mount *m);

#endif
