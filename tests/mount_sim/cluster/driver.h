/* SPDX-License-Identifier: MIT */
/*
 * driver.h - raft/driver/driver.h for one daemon, over the links (link.h) and the quorum
 * (quorum.h).
 *
 * As in Raft, a follower forwards commands and reads to the node that it believes to lead. That one
 * stamps and appends the commands, commits them after a round trip, and tells all nodes. A new
 * daemon goes on behind its store's applied index.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_DRIVER_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_DRIVER_H

#include "cluster/host.h"
#include "machine/descriptor.h"
#include "raft/driver/driver.h"
#include "raft/net/details.h"

struct message;

/* Of a node that is to skip entries (catchup.c). */
enum jump_state { JUMP_NONE = 0, JUMP_ASKING, JUMP_INSTALLING };

struct raft_driver {
    struct description socket; /* readable while a message is due */
    struct host *host;
    struct node *node;
    struct raft_driver_callbacks callbacks;
    uv_poll_t poll;
    int fd;
    bool is_started;

    raft_id leader; /* as it believes */
    uint64_t term;
    uint64_t commit_index;   /* that it knows */
    uint64_t last_index;     /* of its log */
    uint64_t appended_index; /* told to callbacks.appended */
    uint64_t handed_index;   /* told to callbacks.apply */
    uint64_t applied_index;
    uint64_t reported_index; /* that the leader has applied, as last heard */
    struct array reads;      /* the tokens that await an answer */
    struct details peers[NODES];
    enum jump_state jump;

    void (*on_closed)(void *ctx);
    void *closed_ctx;
};

/* How many faults fill the disks now. */
extern unsigned full_disks;

/* After random_begin(): chooses whether nodes have read leases always, at times or never. */
void drivers_choose_leases(void);

static inline bool driver_runs(const struct host *host)
{
    return host->driver && host->driver->is_started;
}

static inline bool driver_needs_snapshot(const struct host *host)
{
    return host->driver && host->driver->jump != JUMP_NONE;
}

/* It may have something to receive, or to apply. */
void driver_wake(const struct host *host);

/* Its driver is gone, if it had one. */
void driver_disconnect(struct host *host);

/* ---- catchup.c ---- */

/* The node gets the entries that it lacks only as a snapshot, unless it lacks none or leads. */
void catchup_require(struct host *host);

/* MESSAGE_ASK_SNAPSHOT or MESSAGE_SNAPSHOT. */
void catchup_receive(struct raft_driver *driver, const struct message *message);

#endif
