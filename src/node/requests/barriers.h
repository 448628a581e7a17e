/* SPDX-License-Identifier: MIT */
/*
 * barriers.h - linearizable looks: one read index for all that are asked for in a turn of the loop.
 *
 *     asked -> (in a batch with a token: ReadIndex) -> (the index is applied here) -> looking
 *
 * Once the index is applied, a look waits for this node's session, too: what its last life held is
 * given up by then, so that a look finds nothing which is about to go.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REQUESTS_BARRIERS_H
#define RAFTFS_NODE_REQUESTS_BARRIERS_H

#include "backend.h"
#include "daemon/contact.h"
#include "daemon/stall.h"
#include "raft/driver/driver.h"

struct barriers;

/* With `local`, a barrier asks no other node: what this replica has now is what is promised. */
struct barriers *barriers_init(struct contact *contact, bool local);
void barriers_close(struct barriers *barriers);

/* It is asked for with the next barriers_pump(), unless it is passed at once. */
void barriers_submit(struct barriers *barriers, struct backend_barrier *barrier);
void barriers_cancel(struct backend_barrier *barrier);

/*
 * Asks for a read index if a barrier waits for one, or if the cluster should be probed; returns the
 * time at which to call again, or UINT64_MAX.
 */
uint64_t barriers_pump(struct barriers *barriers, struct raft_driver *driver, uint64_t now_us);

/* Whether barriers_pump() would ask on behalf of a barrier. */
bool barriers_runnable(struct barriers *barriers, struct raft_driver *driver, uint64_t now_us);

/* For how long a read index has been wanted in vain, without this process's pauses. */
uint64_t barriers_unanswered_us(const struct barriers *barriers, uint64_t now_us);

/*
 * Whether no quorum has answered for the timeout: no leader is known, or it gives no read index. A
 * barrier that times out with its index known, behind a backlog, does not count.
 */
bool barriers_lack_quorum(const struct barriers *barriers, uint64_t now_us);

/* Another leader or term, or the leader's connection came or went: questions may be lost. */
void barriers_resend(struct barriers *barriers);
void barriers_read_done(struct barriers *barriers, uint64_t token, uint64_t index, bool ok);

/* The store has met damage, or is whole again: those with need_repaired wait in between. */
void barriers_corrupt(struct barriers *barriers);
void barriers_repaired(struct barriers *barriers);

/* Lets those go whose index is applied; the session number, once there is one, likewise. */
void barriers_applied(struct barriers *barriers, uint64_t index);
void barriers_session_open(struct barriers *barriers);

/* The loop has seen the results up to here. The store may be further on. */
uint64_t barriers_applied_index(const struct barriers *barriers);

void barriers_expire(struct barriers *barriers, uint64_t now_us);
bool barriers_pending(struct barriers *barriers);
struct stall_sample barriers_progress(struct barriers *barriers);

#endif
