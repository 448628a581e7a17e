/* SPDX-License-Identifier: MIT */
/*
 * leases.h - whose locks are at an end, and files that go with their node (store/apply/expiry.h):
 * of nodes that died, or were cut off.
 *
 * A node keeps its lease by being heard: the leader counts the silence of each node that holds
 * any, from when it began to lead at the earliest, and has END_LEASE applied once that is as long
 * as a lease. Nothing is sent for it that is not sent anyway, and nothing is written.
 *
 * The node itself trusts its lease less long, by a quarter: without a leader, or found to have been
 * stopped for that time, it takes its locks for lost. A cluster of one node has nobody who could
 * end a lease, and a stop does not matter there.
 *
 * Thread: the loop's, but for the query of who holds locks.
 */
#ifndef RAFTFS_NODE_REQUESTS_LEASES_H
#define RAFTFS_NODE_REQUESTS_LEASES_H

#include <uv.h>

#include "node/requests/changes.h"
#include "store/store.h"

struct mount;

enum { LEASES_HOLDERS = 256 }; /* looked at in one turn */

/* What the leader knows of a node that holds something. */
struct lease_contact {
    uint64_t node;
    uint64_t heard_us;
    uint64_t examined_us;
    bool member; /* then */
};

/* All zero but for what leases_init() sets. */
struct leases {
    uint64_t length_us;
    struct store *store;
    struct changes *changes;
    uv_loop_t *loop;
    uv_work_t query;
    bool asking;
    bool closing;
    uint64_t self;        /* this node's incarnation */
    uint64_t led_from_us; /* 0: this node does not lead */
    uint64_t look_us;     /* when to look at the holders next */
    uint64_t turned_us;   /* the loop's last turn */
    uint32_t holder_count;
    struct store_holder holders[LEASES_HOLDERS];
    struct lease_contact contacts[LEASES_HOLDERS];
    struct backend_change end;
    bool ending;
};

void leases_init(struct leases *leases, uint64_t length_us, struct store *store,
                 struct changes *changes, uv_loop_t *loop, uint64_t self);

/* Before `changes` is closed. The memory is needed until the loop is closed, too. */
void leases_close(struct leases *leases);

/* Once a turn: returns when to call again. `mount` may be NULL. */
uint64_t leases_pump(struct leases *leases, struct raft_driver *driver,
                     const struct contact *contact, struct mount *mount, uint64_t now_us);

#endif
