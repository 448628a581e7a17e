/* SPDX-License-Identifier: MIT */
/*
 * delegation_states.h - the states of this node's delegation of a volume, and the only transitions
 * between them. An event that delegation_states.c does not list for a state is a bug, and aborts.
 *
 *     RESTING -> ASKING -> HOLDING -> DRAINING -> RETURNING -> RESTING
 *     RESTING ----------------------> DRAINING -> STRANDED --> RESTING
 *
 * Pure.
 */
#ifndef RAFTFS_FUSE_BUFFER_DELEGATION_STATES_H
#define RAFTFS_FUSE_BUFFER_DELEGATION_STATES_H

enum delegation_state {
    DELEGATION_RESTING,   /* the node wants none */
    DELEGATION_ASKING,    /* TAKE is on its way */
    DELEGATION_HOLDING,   /* changes are accepted, while it is trusted */
    DELEGATION_DRAINING,  /* none are, and the queue is being sent */
    DELEGATION_RETURNING, /* the queue is empty, and RETURN is on its way */
    DELEGATION_STRANDED,  /* the mount stops, and its last try to send the queue has failed */
    DELEGATION_STATES
};

enum delegation_event {
    DELEGATION_ON_WANT,
    DELEGATION_ON_GRANT,
    DELEGATION_ON_YIELD, /* it is recalled, has ended, or is of no more use */
    DELEGATION_ON_EMPTY,
    DELEGATION_ON_FIND,    /* the store has one that this mount does not know */
    DELEGATION_ON_INHERIT, /* an earlier daemon has left a queue */
    DELEGATION_ON_DONE,    /* TAKE has failed, RETURN has any outcome, or the mount has stopped */
    DELEGATION_ON_ABANDON, /* the mount goes without a quorum */
    DELEGATION_EVENTS
};

bool delegation_allows(enum delegation_state state, enum delegation_event event);
void delegation_step(enum delegation_state *state, enum delegation_event event);

#endif
