/* SPDX-License-Identifier: MIT */
/*
 * lock_lease_expiry.h - ends the lock leases of dead or partitioned nodes, which releases their
 * locks, deletes their ephemeral files (store/apply/expiry.h) and closes their streams
 * (rewrites.h).
 *
 * Any message to the leader renews a node's lease, so renewal costs no extra messages or writes.
 * The leader measures the silence of each node that holds something, at most from when it became
 * leader or woke up from a pause, and proposes LAPSE once that is as long as a lease, and END_LEASE
 * 15 minutes later. It forwards neither once it is deposed, and withdraws one that it has not sent
 * yet when it hears the node again.
 *
 * LAPSE says when the silence began at the earliest, which may be before this leader's election.
 * Clocks may differ, so that is at most the stamp which the log had reached about then.
 *
 * The node itself trusts its lease for a quarter less, from when it last heard a leader or, as the
 * leader, a majority. It is then in doubt (fuse/lock/held_locks.h), and its holders' checks fail.
 * They also fail if it gets no read index for that long: the leader that it hears may have no
 * quorum, or may not hear this node. Heartbeats do not tell that, so the doubt of such a node
 * begins later, by as long as its leader takes to step down.
 *
 * A client's lease is its session's, and is renewed by the member that serves it, in a note to the
 * leader. That member has got a read index for the client first, so any later leader started to
 * count after the client's heartbeat. A session that has ended is not renewed, and so keeps its
 * locks for one more lease.
 *
 * Thread: the loop's, except for the query of lock holders.
 */
#ifndef RAFTFS_NODE_DUTIES_LOCK_LEASE_EXPIRY_H
#define RAFTFS_NODE_DUTIES_LOCK_LEASE_EXPIRY_H

#include <uv.h>

#include "base/array.h"
#include "base/list.h"
#include "base/map.h"
#include "daemon/changes.h"
#include "store/store.h"

struct mount;

struct lease_sample {
    uint64_t stamp;
    uint64_t at_us;
};

/* All zero except for what lock_lease_expiry_init() sets. */
struct lock_lease_expiry {
    uint64_t length_us;
    struct store *store;
    struct changes *changes;
    uv_loop_t *loop;
    uv_work_t query;
    bool asking;
    bool closing;
    bool unreadable;       /* the query's: the disk has failed it */
    uint64_t queries;      /* that it has not */
    uint64_t self;         /* this node's incarnation */
    uint64_t led_from_us;  /* 0: this node does not lead */
    uint64_t check_us;     /* when to check the holders next */
    uint64_t iteration_us; /* the loop's last iteration */
    struct array holders;  /* what the query has found; its own while `asking` */
    struct map contacts;   /* by session */
    struct list endings;

    raft_id leader;
    struct lease_sample latest;    /* when the log's stamp last changed */
    struct lease_sample of_leader; /* `leader` has led ever since */
    uint64_t all_heard_stamp;      /* a leader has heard each running lease's node since; or 0 */
};

void lock_lease_expiry_init(struct lock_lease_expiry *leases, uint64_t length_us,
                            struct store *store, struct changes *changes, uv_loop_t *loop,
                            uint64_t self);

/* Before `changes` is closed. The memory is needed until the loop is closed, too. */
void lock_lease_expiry_close(struct lock_lease_expiry *leases);

struct stall_sample lock_lease_expiry_progress(const struct lock_lease_expiry *leases);

/*
 * Once per loop iteration; returns when to call again. `unanswered_us` is barriers_unanswered_us().
 * `mount` may be NULL.
 */
uint64_t lock_lease_expiry_pump(struct lock_lease_expiry *leases, struct raft_driver *driver,
                                uint64_t unanswered_us, struct mount *mount, uint64_t now_us);

/*
 * The leader promises to propose neither command for this session for a whole lease. False: it is
 * proposing one already, or has not begun to count.
 */
bool lock_lease_expiry_confirm(struct lock_lease_expiry *leases, uint64_t session);

/*
 * Renews the leases of clients' sessions, an array of uint64_t. True: done, since this node leads.
 * Otherwise lock_lease_expiry_take_note() may confirm the token.
 */
bool lock_lease_expiry_renew(struct lock_lease_expiry *leases, struct raft_driver *driver,
                             uint64_t token, const struct array *sessions);

/* A peer's note. True: it confirms *token. */
bool lock_lease_expiry_take_note(struct lock_lease_expiry *leases, struct raft_driver *driver,
                                 raft_id from, const uint8_t *data, size_t bytes, uint64_t *token);

#endif
