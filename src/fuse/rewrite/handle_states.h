/* SPDX-License-Identifier: MIT */
/*
 * handle_states.h - the states of an open file, and the only transitions between them.
 *
 * A handle (handle.h) has two small machines, which run side by side: that of its deferred change
 * (deferred.h) and that of its rewrite (rewrite.h). The end of a rewrite (rewrite_ending.h)
 * outlives the handle, and has a third. Each changes its state only through an event that
 * handle_states.c lists for that state; any other is a bug, and aborts. handle_check()
 * asserts what holds between them.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_HANDLE_STATES_H
#define RAFTFS_FUSE_REWRITE_HANDLE_STATES_H

enum deferred_state {
    DEFERRED_NONE,
    DEFERRED_WAITING,    /* for the first write, until a deadline */
    DEFERRED_POSTPONED,  /* likewise, but at the last deadline that write could not have come */
    DEFERRED_COMMITTING, /* alone, or carried by that write */
    DEFERRED_OVERTAKEN,  /* likewise, but needless: this node has emptied the file since */
    DEFERRED_FAILED,     /* it has not happened, and is still pending */
    DEFERRED_UNKNOWN,    /* its command has timed out, and may have been applied */
    DEFERRED_RESOLVING,  /* another command is finding that out */
    DEFERRED_STATES
};

enum deferred_event {
    DEFERRED_ON_OPEN,
    DEFERRED_ON_POSTPONE, /* the deadline, while its write cannot come */
    DEFERRED_ON_WAIT,     /* it gets another deadline */
    DEFERRED_ON_COMMIT,
    DEFERRED_ON_SUCCESS,
    DEFERRED_ON_FAILURE,
    DEFERRED_ON_TIMEOUT,
    DEFERRED_ON_DROP, /* it is overtaken or abandoned */
    DEFERRED_EVENTS
};

enum rewrite_state {
    REWRITE_NONE,      /* the handle is an ordinary stream */
    REWRITE_DORMANT,   /* without a turn: until its next write, or the level has none */
    REWRITE_TURN,      /* it has this node's turn, as in all states below */
    REWRITE_CLAIMED,   /* the store's claim, granted or queued, is for its value */
    REWRITE_DISPLACED, /* another rewrite that shares the turn has replaced its value */
    REWRITE_RESTORING, /* displaced, and claimed again: its next write restores the value */
    REWRITE_ENDING,    /* it has ended, but keeps the turn until its claim is answered */
    REWRITE_STATES
};

enum rewrite_event {
    REWRITE_ON_BEGIN,
    REWRITE_ON_TURN,
    REWRITE_ON_TURN_LOST,
    REWRITE_ON_CLAIM,     /* the store has, or may have, its claim */
    REWRITE_ON_SUPERSEDE, /* another rewrite has emptied the file before this one wrote */
    REWRITE_ON_DISPLACE,  /* or after */
    REWRITE_ON_MIX,       /* its value may be damaged, and must stay hidden */
    REWRITE_ON_INTACT,    /* there is nothing to restore */
    REWRITE_ON_END,
    REWRITE_EVENTS
};

enum ending_state {
    ENDING_NONE,
    ENDING_DELAYED,     /* for another command */
    ENDING_PIGGYBACKED, /* on one that is in flight */
    ENDING_SENT,        /* as a command of its own */
    ENDING_FAILED,      /* it is sent again after a pause */
    ENDING_STATES
};

enum ending_event {
    ENDING_ON_BEGIN,
    ENDING_ON_DISCARD,
    ENDING_ON_PIGGYBACK,
    ENDING_ON_TIMER,
    ENDING_ON_SUCCESS,
    ENDING_ON_FAILURE,
    ENDING_ON_DROP,
    ENDING_EVENTS
};

void deferred_step(enum deferred_state *state, enum deferred_event event);
void rewrite_step(enum rewrite_state *state, enum rewrite_event event);
void ending_step(enum ending_state *state, enum ending_event event);

static inline bool deferred_is_waiting(enum deferred_state state)
{
    return state == DEFERRED_WAITING || state == DEFERRED_POSTPONED;
}

static inline bool deferred_is_committing(enum deferred_state state)
{
    return state == DEFERRED_COMMITTING || state == DEFERRED_OVERTAKEN ||
           state == DEFERRED_RESOLVING;
}

static inline bool deferred_has_failed(enum deferred_state state)
{
    return state == DEFERRED_FAILED || state == DEFERRED_UNKNOWN;
}

static inline bool deferred_is_in_doubt(enum deferred_state state)
{
    return state == DEFERRED_UNKNOWN || state == DEFERRED_RESOLVING;
}

static inline bool rewrite_is_active(enum rewrite_state state)
{
    return state != REWRITE_NONE && state != REWRITE_ENDING;
}

static inline bool rewrite_has_turn(enum rewrite_state state)
{
    return state != REWRITE_NONE && state != REWRITE_DORMANT;
}

static inline bool rewrite_has_claim(enum rewrite_state state)
{
    return state == REWRITE_CLAIMED || state == REWRITE_RESTORING;
}

static inline bool rewrite_is_displaced(enum rewrite_state state)
{
    return state == REWRITE_DISPLACED || state == REWRITE_RESTORING;
}

#endif
