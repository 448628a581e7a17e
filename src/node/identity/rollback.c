/* SPDX-License-Identifier: MIT */
/*
 * past.c - a data directory that was put back to an earlier state: a restored backup or machine
 * snapshot, a disk that lied about a sync.
 *
 * It looks sound, but its member has acknowledged entries and given votes that it does not know of.
 * Two things prove that: what the core sees (core/amnesia.c), and a start of this node that the
 * cluster's sessions know and DIR/identity does not. The others say with their greeting which start
 * they know, so it is heard before anything else. A start is put on file only once the cluster has
 * a leader, that is, behind these greetings: otherwise a second start would hide the proof. The
 * only voter leads without any handshake, so the proof may come later: gaps.h keeps it valid.
 *
 * Such a node starts over (damage.h). One whose committed entries the leader lacks does not: it may
 * be the last to have them.
 */
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "node/node_state.h"

/* ---- Starts ---- */

void node_load_starts(struct node *n)
{
    starts_load(&n->starts, n->store);
    /* An identity alone that was put back is no loss: the store knows better. */
    uint64_t stored = starts_last(&n->starts, n->dir.identity.id);
    n->last_start = stored > n->dir.boot ? stored : n->dir.boot;
    gaps_load(&n->gaps, n->dir.path, n->dir.identity.id);
    gaps_add(&n->gaps, n->last_start, n->dir.start);
}

uint64_t node_known_start(void *ctx, raft_id peer)
{
    struct node *n = ctx;
    return starts_last(&n->starts, peer);
}

/* Once this start has a session, a later one is a copy of this directory that runs elsewhere. */
bool node_is_known_start(void *ctx, uint64_t start)
{
    struct node *n = ctx;
    if (gaps_contain(&n->gaps, start))
        return false;
    return start <= n->last_start || start == n->dir.start || changes_session(n->changes) != 0;
}

static void went_back(struct node *n, const char *what)
{
    if (node_ends(n, FAULT_WENT_BACK))
        report_error("%s was rolled back to an earlier state (%s) and lacks entries that this node "
                     "acknowledged: resynchronizing from the other members",
                     n->dir.path, what);
}

void node_hear_start(struct node *n, uint64_t incarnation, uint64_t start)
{
    starts_note(&n->starts, incarnation, start);
    if (incarnation == n->dir.identity.id && !node_is_known_start(n, start))
        went_back(n, "the cluster has seen a later run of this node");
}

void node_hear_stored_starts(struct node *n)
{
    node_hear_start(n, n->dir.identity.id, starts_last(&n->starts, n->dir.identity.id));
}

/* ---- What the core has found ---- */

void node_on_amnesia(void *ctx, enum raft_amnesia whose, uint64_t index)
{
    struct node *n = ctx;
    char what[64] = "another member has seen a later run of this node";
    if (index)
        snprintf(what, sizeof(what), "its log should reach entry %ju", (uintmax_t)index);
    if (whose == RAFT_AMNESIA_OWN) {
        went_back(n, what);
        return;
    }
    node_fail(n,
              "the other members have lost writes: committed entry %ju is in %s but not in the "
              "leader's log. This node keeps its data and exits. Either stop the others and "
              "--recover this node, or start it with an empty -data directory and -join them",
              (uintmax_t)index, n->dir.path);
}
