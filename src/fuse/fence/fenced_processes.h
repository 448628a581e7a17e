/* SPDX-License-Identifier: MIT */
/*
 * fenced_processes.h - the set of processes that have a lost descriptor (fence.h), for an operator.
 *
 * A scan (process_scan.h) and a search for the holders of dead mounts (previous_holders.h) fill
 * it, so it has idle processes too: one that holds a lock only to be the single instance never gets
 * an error. A refused change adds its caller. Of several in a line of descent only the highest is a
 * member, since that one has to be restarted. A member that no scan has found causes one, for its
 * mappings.
 *
 * A member is listed in .raft/locks, and examined once a second until it is no longer fenced. It
 * may have left its descriptor to a daemon, so another scan or search follows. Many programs
 * recover or exit at their first EIO. So the log, `health:` and the metric only name a member that
 * is still fenced at its first examination. A standby that only looks like a holder is neither
 * named nor listed while it waits for the lock.
 *
 * A lost handle's holder may be hidden from the daemon, and is then not fenced. So if two scans, a
 * second apart, find no process with a lost handle, its file and its opener's user are named.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCED_PROCESSES_H
#define RAFTFS_FUSE_FENCE_FENCED_PROCESSES_H

#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"
#include "fuse/request/timer.h"

struct mount;
struct process_scan;
struct text;

struct fenced_process {
    pid_t process; /* 0: all in other PID namespaces, or one that was not found */
    uint64_t ino;  /* of one of its lost descriptors */
    uid_t user;    /* the opener's, if it was not found; otherwise HANDLE_NO_USER */
};

/* A mount's. */
struct fenced_processes {
    struct map members; /* by process */
    struct timer search;
    bool has_previous_holders; /* as the log has said */
};

void fenced_processes_note(struct mount *m, pid_t process, uint64_t ino);
void fenced_processes_note_all(struct mount *m, const struct process_scan *scan);

/* Looks for members in a second, if any lock is still lost. */
void fenced_processes_search(struct mount *m);

void fenced_processes_each(const struct mount *m,
                           void (*each)(void *ctx, struct fenced_process fenced), void *ctx);

/* Once no timer runs. */
void fenced_processes_free(struct mount *m);

/* For mount_describe_fenced() of mount.h. */
bool fenced_processes_describe(struct mount *m, struct text *text);

#endif
