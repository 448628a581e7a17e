/* SPDX-License-Identifier: MIT */
/*
 * status_guard.h - voids the status files of a -nomount node when its daemon is killed or crashes.
 *
 * A shell, `status-guard`, waits for the end of a pipe that only the daemon holds. It then empties
 * DIR/.raft/metrics, and makes DIR/.status say that the daemon has exited. Until it is done it
 * holds a lock on DIR/.raft, so that it cannot overwrite the files of the next daemon.
 *
 * A power loss or a hung daemon still leaves old files. Their readers must mind the age, too.
 *
 * Thread: the main one.
 */
#ifndef RAFTFS_NODE_STATUS_GUARD_H
#define RAFTFS_NODE_STATUS_GUARD_H

#include <sys/types.h>

struct status_guard {
    pid_t shell; /* 0: there is none */
    int pipe;
};

/* DIR/.raft must exist. Waits briefly for the previous guard. 0 or a negative errno. */
int status_guard_start(struct status_guard *guard, const char *data_dir, const char *node_name);

/* Leaves the files as they are. */
void status_guard_stop(struct status_guard *guard);

#endif
