/* SPDX-License-Identifier: MIT */
/*
 * fallback.c - whether a client may answer reads from its replica (-o consistency=fallback).
 *
 * It samples the client for daemon/outage.h at each tick. A client lacks a quorum while it hears no
 * member that has one.
 */
#include "client/client_state.h"
#include "store/sqlite/vfs.h"

/* A refused key or a failed disk is no lack of a quorum. */
static bool is_fit(const struct client *c)
{
    bool has_caught_up = c->notes.cluster && (c->barriers.passed || c->notes.current_ns);
    return c->options->consistency == CONSISTENCY_FALLBACK && client_has_replica(c) &&
           has_caught_up && !c->inflow.corrupt && !c->inflow.diverged &&
           c->uplink.problem.kind < PROBLEM_KEY && !uplink_holds_revoked_key(c);
}

/* A member that has a quorum and serves nothing is no outage, nor is the pause before a retry. */
static void count_quorumless(struct client *c)
{
    const struct uplink *u = &c->uplink;
    struct client_fallback *f = &c->fallback;
    bool awaits_retry = u->state == UPLINK_DOWN && !u->in_round && u->round_met_quorum;
    if (client_has_quorum(c))
        f->quorumless_ms = u->state == UPLINK_CONFIRMED ? u->silent_ms : 0;
    else if (!awaits_retry && f->quorumless_ms < INT32_MAX)
        f->quorumless_ms += CLIENT_TICK_MS;
}

static enum outage_sample sample(const struct client *c)
{
    const struct client_fallback *f = &c->fallback;
    uint32_t timeout_ms = c->backend.timeout_ms;
    if (!is_fit(c))
        return OUTAGE_OVER;
    if (!client_has_quorum(c) && f->quorumless_ms >= timeout_ms &&
        c->barriers.stalled_ms >= timeout_ms)
        return OUTAGE_NO_QUORUM;
    if (c->uplink.pieces != f->pieces ||
        (replica_pending_bytes(c->replica) && vfs_transfers() != f->transfers))
        return OUTAGE_ADVANCING;
    return client_has_quorum(c) ? OUTAGE_STUCK : OUTAGE_UNDECIDED;
}

void client_fallback_tick(struct client *c)
{
    struct client_fallback *f = &c->fallback;
    count_quorumless(c);
    outage_observe(&f->outage, sample(c), CLIENT_TICK_MS * 1000ull);
    f->pieces = c->uplink.pieces;
    f->transfers = vfs_transfers();
}

enum backend_fallback client_fallback(const struct client *c)
{
    if (!is_fit(c))
        return BACKEND_FALLBACK_NEVER;
    return outage_falls_back(&c->fallback.outage, c->backend.timeout_ms * 1000ull)
               ? BACKEND_FALLBACK_ACTIVE
               : BACKEND_FALLBACK_READY;
}
