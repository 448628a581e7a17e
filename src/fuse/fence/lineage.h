/* SPDX-License-Identifier: MIT */
/*
 * lineage.h - whether a process is fenced (fence.h), by its own descriptors or an ancestor's.
 *
 * The leader of a session counts as an ancestor of all its members. `system("job &")` leaves a job
 * whose parent has exited, and only its session still connects it with the service.
 *
 * An ancestor does not count if a process below it has taken the same lock again. Where /proc hides
 * a process's descriptors, it counts if it has opened a lost handle. A process with more ancestors
 * than a search follows is fenced, since one of the others may be a holder.
 *
 * Thread: an inquiry's. It reads only its arguments.
 */
#ifndef RAFTFS_FUSE_FENCE_LINEAGE_H
#define RAFTFS_FUSE_FENCE_LINEAGE_H

#include "fuse/fence/lost_descriptors.h"

struct lost_holder {
    enum answer answer; /* unknown: none is found, but one of the processes is hidden */
    pid_t process;      /* 0: none is found */
    uint64_t ino;       /* of one of its lost descriptors */
};

/* The thread's process, if it has lost a lock. */
struct lost_holder lineage_find_self(struct holder_search *s, pid_t thread, enum search_kind kind);

/* That, or its nearest ancestor that has. */
struct lost_holder lineage_find(struct holder_search *s, pid_t thread, enum search_kind kind);

/* With SEARCH_ALL; of several such in a row, the highest. That one has to be restarted. */
struct lost_holder lineage_find_highest(struct holder_search *s, pid_t thread);

#endif
