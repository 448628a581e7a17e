/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/handle_states.h"

#include <assert.h>
#include <stdint.h>

/* One more than the state, so that a transition that is not listed reads as 0. */
#define TO(state) ((state) + 1)

/* clang-format off */
static const uint8_t deferred_table[DEFERRED_STATES][DEFERRED_EVENTS] = {
    [DEFERRED_NONE]       = {[DEFERRED_ON_OPEN]     = TO(DEFERRED_WAITING)},
    [DEFERRED_WAITING]    = {[DEFERRED_ON_POSTPONE] = TO(DEFERRED_POSTPONED),
                             [DEFERRED_ON_COMMIT]   = TO(DEFERRED_COMMITTING),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_NONE)},
    /* The delay may have ended just before the deadline, so the write gets one more. */
    [DEFERRED_POSTPONED]  = {[DEFERRED_ON_POSTPONE] = TO(DEFERRED_POSTPONED),
                             [DEFERRED_ON_WAIT]     = TO(DEFERRED_WAITING),
                             [DEFERRED_ON_COMMIT]   = TO(DEFERRED_COMMITTING),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_NONE)},
    [DEFERRED_COMMITTING] = {[DEFERRED_ON_WAIT]     = TO(DEFERRED_WAITING),
                             [DEFERRED_ON_SUCCESS]  = TO(DEFERRED_NONE),
                             [DEFERRED_ON_FAILURE]  = TO(DEFERRED_FAILED),
                             [DEFERRED_ON_TIMEOUT]  = TO(DEFERRED_UNKNOWN),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_OVERTAKEN)},
    [DEFERRED_OVERTAKEN]  = {[DEFERRED_ON_WAIT]     = TO(DEFERRED_NONE),
                             [DEFERRED_ON_SUCCESS]  = TO(DEFERRED_NONE),
                             [DEFERRED_ON_FAILURE]  = TO(DEFERRED_NONE),
                             [DEFERRED_ON_TIMEOUT]  = TO(DEFERRED_NONE),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_OVERTAKEN)},
    [DEFERRED_FAILED]     = {[DEFERRED_ON_COMMIT]   = TO(DEFERRED_COMMITTING),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_NONE)},
    [DEFERRED_UNKNOWN]    = {[DEFERRED_ON_COMMIT]   = TO(DEFERRED_RESOLVING),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_NONE)},
    [DEFERRED_RESOLVING]  = {[DEFERRED_ON_SUCCESS]  = TO(DEFERRED_NONE),
                             [DEFERRED_ON_FAILURE]  = TO(DEFERRED_FAILED),
                             [DEFERRED_ON_TIMEOUT]  = TO(DEFERRED_UNKNOWN),
                             [DEFERRED_ON_DROP]     = TO(DEFERRED_OVERTAKEN)},
};

static const uint8_t rewrite_table[REWRITE_STATES][REWRITE_EVENTS] = {
    [REWRITE_NONE]      = {[REWRITE_ON_BEGIN]     = TO(REWRITE_DORMANT),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_NONE),
                           [REWRITE_ON_END]       = TO(REWRITE_NONE)},
    [REWRITE_DORMANT]   = {[REWRITE_ON_BEGIN]     = TO(REWRITE_DORMANT),
                           [REWRITE_ON_TURN]      = TO(REWRITE_TURN),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_DORMANT),
                           [REWRITE_ON_END]       = TO(REWRITE_NONE)},
    [REWRITE_TURN]      = {[REWRITE_ON_BEGIN]     = TO(REWRITE_TURN),
                           [REWRITE_ON_TURN_LOST] = TO(REWRITE_DORMANT),
                           [REWRITE_ON_CLAIM]     = TO(REWRITE_CLAIMED),
                           [REWRITE_ON_SUPERSEDE] = TO(REWRITE_TURN),
                           [REWRITE_ON_DISPLACE]  = TO(REWRITE_DISPLACED),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_TURN),
                           [REWRITE_ON_END]       = TO(REWRITE_ENDING)},
    [REWRITE_CLAIMED]   = {[REWRITE_ON_BEGIN]     = TO(REWRITE_CLAIMED),
                           [REWRITE_ON_TURN_LOST] = TO(REWRITE_DORMANT),
                           [REWRITE_ON_CLAIM]     = TO(REWRITE_CLAIMED),
                           [REWRITE_ON_SUPERSEDE] = TO(REWRITE_TURN),
                           [REWRITE_ON_DISPLACE]  = TO(REWRITE_DISPLACED),
                           [REWRITE_ON_MIX]       = TO(REWRITE_RESTORING),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_CLAIMED),
                           [REWRITE_ON_END]       = TO(REWRITE_ENDING)},
    /* These two have written, so time ends them rather than taking their turn. */
    [REWRITE_DISPLACED] = {[REWRITE_ON_CLAIM]     = TO(REWRITE_RESTORING),
                           [REWRITE_ON_DISPLACE]  = TO(REWRITE_DISPLACED),
                           [REWRITE_ON_MIX]       = TO(REWRITE_DISPLACED),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_TURN),
                           [REWRITE_ON_END]       = TO(REWRITE_ENDING)},
    [REWRITE_RESTORING] = {[REWRITE_ON_CLAIM]     = TO(REWRITE_RESTORING),
                           [REWRITE_ON_DISPLACE]  = TO(REWRITE_DISPLACED),
                           [REWRITE_ON_MIX]       = TO(REWRITE_RESTORING),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_CLAIMED),
                           [REWRITE_ON_END]       = TO(REWRITE_ENDING)},
    [REWRITE_ENDING]    = {[REWRITE_ON_BEGIN]     = TO(REWRITE_TURN),
                           [REWRITE_ON_TURN_LOST] = TO(REWRITE_NONE),
                           [REWRITE_ON_CLAIM]     = TO(REWRITE_ENDING),
                           [REWRITE_ON_SUPERSEDE] = TO(REWRITE_ENDING),
                           [REWRITE_ON_DISPLACE]  = TO(REWRITE_ENDING),
                           [REWRITE_ON_INTACT]    = TO(REWRITE_ENDING),
                           [REWRITE_ON_END]       = TO(REWRITE_ENDING)},
};

static const uint8_t ending_table[ENDING_STATES][ENDING_EVENTS] = {
    [ENDING_NONE]        = {[ENDING_ON_BEGIN]     = TO(ENDING_DELAYED),
                            [ENDING_ON_DISCARD]   = TO(ENDING_SENT),
                            [ENDING_ON_FAILURE]   = TO(ENDING_FAILED)}, /* in the predecessor */
    [ENDING_DELAYED]   = {[ENDING_ON_PIGGYBACK] = TO(ENDING_PIGGYBACKED),
                            [ENDING_ON_TIMER]     = TO(ENDING_SENT)},
    [ENDING_PIGGYBACKED] = {[ENDING_ON_SUCCESS]   = TO(ENDING_NONE),
                            [ENDING_ON_FAILURE]   = TO(ENDING_SENT)},
    [ENDING_SENT]        = {[ENDING_ON_SUCCESS]   = TO(ENDING_NONE),
                            [ENDING_ON_FAILURE]   = TO(ENDING_FAILED)},
    [ENDING_FAILED]      = {[ENDING_ON_TIMER]     = TO(ENDING_SENT),
                            [ENDING_ON_DROP]      = TO(ENDING_NONE)},
};
/* clang-format on */

static unsigned next_state(uint8_t entry)
{
    assert(entry != 0);
    return entry - 1U;
}

void deferred_step(enum deferred_state *state, enum deferred_event event)
{
    *state = next_state(deferred_table[*state][event]);
}

void rewrite_step(enum rewrite_state *state, enum rewrite_event event)
{
    *state = next_state(rewrite_table[*state][event]);
}

void ending_step(enum ending_state *state, enum ending_event event)
{
    *state = next_state(ending_table[*state][event]);
}
