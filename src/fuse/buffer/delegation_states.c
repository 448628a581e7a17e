/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/delegation_states.h"

#include <assert.h>
#include <stdint.h>

/* 0 in the table: the event cannot happen in that state. */
#define TO(state) ((state) + 1)

/* clang-format off */
static const uint8_t table[DELEGATION_STATES][DELEGATION_EVENTS] = {
    [DELEGATION_RESTING]   = {[DELEGATION_ON_WANT]    = TO(DELEGATION_ASKING),
                              [DELEGATION_ON_FIND]    = TO(DELEGATION_RETURNING),
                              [DELEGATION_ON_INHERIT] = TO(DELEGATION_DRAINING)},
    [DELEGATION_ASKING]    = {[DELEGATION_ON_GRANT]   = TO(DELEGATION_HOLDING),
                              [DELEGATION_ON_DONE]    = TO(DELEGATION_RESTING)},
    [DELEGATION_HOLDING]   = {[DELEGATION_ON_YIELD]   = TO(DELEGATION_DRAINING)},
    [DELEGATION_DRAINING]  = {[DELEGATION_ON_YIELD]   = TO(DELEGATION_DRAINING),
                              [DELEGATION_ON_EMPTY]   = TO(DELEGATION_RETURNING),
                              [DELEGATION_ON_ABANDON] = TO(DELEGATION_STRANDED)},
    [DELEGATION_RETURNING] = {[DELEGATION_ON_DONE]    = TO(DELEGATION_RESTING)},
    [DELEGATION_STRANDED]  = {[DELEGATION_ON_YIELD]   = TO(DELEGATION_STRANDED),
                              [DELEGATION_ON_DONE]    = TO(DELEGATION_RESTING)},
};
/* clang-format on */

bool delegation_allows(enum delegation_state state, enum delegation_event event)
{
    return table[state][event] != 0;
}

void delegation_step(enum delegation_state *state, enum delegation_event event)
{
    assert(delegation_allows(*state, event));
    *state = table[*state][event] - 1;
}
