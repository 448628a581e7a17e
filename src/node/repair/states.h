/* SPDX-License-Identifier: MIT */
/*
 * states.h - the replica's soundness, and the progress of its repair.
 *
 * What is wrong with the store's pages:
 *
 *     SOUND <--scrub passes-- BAD_PAGE
 *       |  \--a query fails----^  |
 *       +------applying fails-----+--> HALTED ----+--it is the only member--> STRANDED
 *       +--it needs evicted content--> EVICTED ---+
 *
 * Only an installed snapshot leads from the last three back to SOUND: a scrub that passes does not
 * restart the applier.
 *
 * Whether a snapshot is being fetched for that reason is a second state, since a repair needs a
 * quorum and a source, which come and go whatever the pages are like:
 *
 *     NONE --corrupt--> REPLACING --installed, or no source--> NONE
 *       |                   |
 *       +------evicted------+--> REFILLING --installed--> NONE
 *
 * Two findings are independent of both, and outlive a restart: the result of the last scrub
 * (scrubber.h), and that a majority has outvoted this node (verdict.h).
 *
 * A transition that states.c does not list fails an assertion. A disk or a peer may cause any event
 * at any time, so each event is listed for every state in which its caller can raise it.
 *
 * Pure functions.
 */
#ifndef RAFTFS_NODE_REPAIR_STATES_H
#define RAFTFS_NODE_REPAIR_STATES_H

#include "node/repair/scrub_state.h"

enum replica_state {
    REPLICA_SOUND = 0,
    REPLICA_BAD_PAGE, /* a query has met one; all other pages are served */
    REPLICA_HALTED,   /* applying has met one, and has stopped */
    REPLICA_EVICTED,  /* applying needs evicted content (store/snapshot/evict.h), and has stopped */
    REPLICA_STRANDED, /* it has stopped, and there is no other member to repair it from */
    REPLICA_STATES,
};

enum replica_event {
    REPLICA_ON_QUERY_FAILED, /* only while it applies */
    REPLICA_ON_SCRUB_PASSED,
    REPLICA_ON_APPLY_FAILED,
    REPLICA_ON_APPLY_EVICTED,
    REPLICA_ON_ALONE, /* only after one of the last two */
    REPLICA_ON_INSTALLED,
    REPLICA_EVENTS,
};

enum repair_state {
    REPAIR_NONE = 0,
    REPAIR_REPLACING, /* a corrupt or diverged store; applying is paused */
    REPAIR_REFILLING, /* a store whose content was evicted, which cannot go back to serving */
    REPAIR_STATES,
};

enum repair_event {
    REPAIR_ON_CORRUPT,
    REPAIR_ON_EVICTED,
    REPAIR_ON_NO_SOURCE, /* only while the replica can serve */
    REPAIR_ON_INSTALLED,
    REPAIR_EVENTS,
};

void replica_step(enum replica_state *state, enum replica_event event);
void repair_step(enum repair_state *state, enum repair_event event);

bool replica_applies(enum replica_state state);

/* Also if it is stranded for evicted content: no snapshot will bring that back. */
bool replica_has_bad_page(enum replica_state state);

/* All that is known against the replica. */
struct evidence {
    enum replica_state state;
    enum scrub_result scrub;
    bool outvoted;
};

/* Any row may be wrong or outdated: the store is neither served nor copied. */
bool evidence_makes_suspect(struct evidence evidence);

/* The store is to be replaced as soon as another member can supply a snapshot. */
bool evidence_needs_repair(struct evidence evidence);

#endif
