/* SPDX-License-Identifier: MIT */
/*
 * host.h - a node's machine: its directory, options and faults, which outlive each daemon.
 *
 * What belongs to one daemon is in its `struct node` and its driver (driver.h).
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_HOST_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_HOST_H

#include "daemon/mount_life.h"
#include "daemon/signals.h"
#include "machine/daemon.h"

enum { HOST_PATH_BYTES = 256, HOST_MOUNTPOINT_BYTES = 16 };

struct host {
    int node;
    char dir[HOST_PATH_BYTES];
    char mountpoint[HOST_MOUNTPOINT_BYTES];
    struct node_options options;
    bool is_eager; /* as in cluster_options */
    bool is_disk_nearly_full;
    bool has_store;
    const char *mounted_at; /* of its last mount */
    uint64_t boot;          /* of the last daemon that has had a leader */

    struct daemon *daemon;      /* the last one that was started */
    struct mount_life *life;    /* its own */
    struct raft_driver *driver; /* from raft_driver_init() until it is closed; or NULL */
    bool is_serving;            /* its mount is there, and it waits for signals */
    enum signals_event signal;  /* pending */

    /* How many faults have this effect now. quorum_review() follows each change. */
    unsigned cuts, deafnesses, mutenesses, stalls, pauses, slow_disks;
};

extern struct host hosts[NODES];

/* That of the calling fiber's daemon. */
struct host *host_current(void);

/* Sets the default options, and makes the node's directory in `dir`. No daemon may run. */
void host_init(int node, const char *dir);

/*
 * Starts a daemon that runs node_run() and mount_life_finish(). `life` has its handovers filled in,
 * and stays valid; NULL: there is no predecessor. fiber_wake(host) follows once it serves.
 */
struct daemon *host_start_daemon(int node, struct mount_life *life);

/* signals_next() returns this next. */
void host_signal(int node, enum signals_event signal);

#endif
