/* SPDX-License-Identifier: MIT */
/*
 * node_state.h - what all parts of the running node share: its directory, loop, driver, store and
 * mount, and the ways to wake the loop and to end the run.
 *
 * Each folder of node/ has a state of its own. This header only points to those
 * states, so a file has to include the rooms that it uses. Calls go down the list in
 * docs/design/architecture.md; dispatch.h carries events back up.
 *
 * The loop's thread owns the node and those states, except for what is atomic or what a folder's
 * header gives to another thread. Before that thread starts and after it ends, the main thread
 * does.
 */
#ifndef RAFTFS_NODE_NODE_STATE_H
#define RAFTFS_NODE_NODE_STATE_H

#include <stdatomic.h>

#include <uv.h>

#include "base/inbox.h"
#include "base/list.h"
#include "daemon/node_options.h"
#include "disk/journal.h"
#include "fuse/mount.h"
#include "node/identity/datadir.h"
#include "raft/driver/driver.h"

enum { NODE_PATH_BYTES = 4096 };

/* Why this run of the node ends. */
enum node_fault {
    FAULT_NONE = 0,
    FAULT_CORRUPT,     /* log or store: it resynchronizes */
    FAULT_ROLLED_BACK, /* the directory was rolled back to an earlier state: likewise */
    FAULT_DROPPED,     /* it was removed for its silence: it joins again */
    FAULT_FAILED,      /* it cannot go on, and `why` says why: everything is kept */
};

/* It only rises. A start that fails skips NODE_RUNNING. */
enum node_phase {
    NODE_STARTING = 0, /* the loop runs only on the main thread, and serves no requests */
    NODE_RUNNING,
    NODE_CLOSING, /* the driver must not be called any more */
};

struct node {
    struct node_options *options; /* only `advertise` changes (advertising.h) */
    char *why;
    uint64_t started_us;
    struct datadir dir;
    enum journal_state journal; /* of its disk, at the start */
    bool claimed;               /* a cluster that we are not in calls us its member */

    enum node_phase phase;
    atomic_bool stopping; /* the loop transfers leadership, and then closes */
    atomic_int fault;     /* enum node_fault */

    uv_loop_t loop;
    struct inbox inbox;
    uv_idle_t rerun;      /* active: another pass is due (node_rerun()) */
    bool status_outdated; /* see node_announce_status() */

    struct raft_driver *driver;
    struct store *store;
    struct backend *backend;
    struct mount *_Atomic mount;

    /* The rooms, from the top. */
    struct loop_state *loop_state;
    struct status_state *status;
    struct restart *restart;
    struct fallback *fallback;
    struct store_repair *repair;
    struct integrity *integrity;
    struct clients *clients; /* NULL: it serves none */
    struct list surveys;     /* clients/survey.h */
    struct catchup *catchup;
    struct identity_state *identity;
    struct applier *applier;
    struct admin *admin;
    struct requests *requests;
    struct duties *duties;
    struct recorder *recorder; /* NULL: history is off */
};

/*
 * Something was submitted or has completed: the loop runs another pass before it sleeps. Costs no
 * system call. The loop's thread, from any callback.
 */
void node_rerun(struct node *node);

/* Has the loop look what can move. Any thread. */
void node_wake(struct node *node);

/* What .status shows has changed: wakes its pollers, or has the file written again. */
void node_announce_status(struct node *node);

/* The node cannot go on: the process ends, with this as its last word. Any thread. */
void node_fail(struct node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Ends this run of the node, for that reason; false: another one was there first. Any thread. */
bool node_ends(struct node *node, enum node_fault fault);

/* The path of a file in the data directory. Any thread. */
void node_path(const struct node *node, const char *name, char path[NODE_PATH_BYTES]);

/* As raft_driver_status(), but a cluster that was founded by mistake is shown as none. */
struct raft_driver_status *node_raft_status(struct node *node);

#endif
