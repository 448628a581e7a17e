/* SPDX-License-Identifier: MIT */
#include "node/repair/states.h"

#include <assert.h>

/* One more than the state, so that a transition that is not listed reads as 0. */
#define TO(state) ((state) + 1)

/* clang-format off */
static const uint8_t replica_table[REPLICA_STATES][REPLICA_EVENTS] = {
    [REPLICA_SOUND]    = {[REPLICA_ON_QUERY_FAILED]  = TO(REPLICA_BAD_PAGE),
                          [REPLICA_ON_SCRUB_PASSED]  = TO(REPLICA_SOUND),
                          [REPLICA_ON_APPLY_FAILED]  = TO(REPLICA_HALTED),
                          [REPLICA_ON_APPLY_EVICTED] = TO(REPLICA_EVICTED),
                          [REPLICA_ON_INSTALLED]     = TO(REPLICA_SOUND)},
    [REPLICA_BAD_PAGE] = {[REPLICA_ON_QUERY_FAILED]  = TO(REPLICA_BAD_PAGE),
                          [REPLICA_ON_SCRUB_PASSED]  = TO(REPLICA_SOUND),
                          [REPLICA_ON_APPLY_FAILED]  = TO(REPLICA_HALTED),
                          [REPLICA_ON_APPLY_EVICTED] = TO(REPLICA_HALTED),
                          [REPLICA_ON_INSTALLED]     = TO(REPLICA_SOUND)},
    /* The applier may report again before it has learned of its first failure. */
    [REPLICA_HALTED]   = {[REPLICA_ON_SCRUB_PASSED]  = TO(REPLICA_HALTED),
                          [REPLICA_ON_APPLY_FAILED]  = TO(REPLICA_HALTED),
                          [REPLICA_ON_APPLY_EVICTED] = TO(REPLICA_HALTED),
                          [REPLICA_ON_ALONE]         = TO(REPLICA_STRANDED),
                          [REPLICA_ON_INSTALLED]     = TO(REPLICA_SOUND)},
    [REPLICA_EVICTED]  = {[REPLICA_ON_SCRUB_PASSED]  = TO(REPLICA_EVICTED),
                          [REPLICA_ON_APPLY_FAILED]  = TO(REPLICA_HALTED),
                          [REPLICA_ON_APPLY_EVICTED] = TO(REPLICA_EVICTED),
                          [REPLICA_ON_ALONE]         = TO(REPLICA_STRANDED),
                          [REPLICA_ON_INSTALLED]     = TO(REPLICA_SOUND)},
    [REPLICA_STRANDED] = {[REPLICA_ON_SCRUB_PASSED]  = TO(REPLICA_STRANDED),
                          [REPLICA_ON_APPLY_FAILED]  = TO(REPLICA_STRANDED),
                          [REPLICA_ON_APPLY_EVICTED] = TO(REPLICA_STRANDED),
                          [REPLICA_ON_ALONE]         = TO(REPLICA_STRANDED),
                          [REPLICA_ON_INSTALLED]     = TO(REPLICA_SOUND)},
};

static const uint8_t repair_table[REPAIR_STATES][REPAIR_EVENTS] = {
    /* A node that is only behind installs snapshots too. */
    [REPAIR_NONE]      = {[REPAIR_ON_CORRUPT]   = TO(REPAIR_REPLACING),
                          [REPAIR_ON_EVICTED]   = TO(REPAIR_REFILLING),
                          [REPAIR_ON_INSTALLED] = TO(REPAIR_NONE)},
    [REPAIR_REPLACING] = {[REPAIR_ON_CORRUPT]   = TO(REPAIR_REPLACING),
                          [REPAIR_ON_EVICTED]   = TO(REPAIR_REFILLING),
                          [REPAIR_ON_NO_SOURCE] = TO(REPAIR_NONE),
                          [REPAIR_ON_INSTALLED] = TO(REPAIR_NONE)},
    /* The store forgets its eviction on the apply thread, before the loop knows of the install. */
    [REPAIR_REFILLING] = {[REPAIR_ON_CORRUPT]   = TO(REPAIR_REFILLING),
                          [REPAIR_ON_EVICTED]   = TO(REPAIR_REFILLING),
                          [REPAIR_ON_INSTALLED] = TO(REPAIR_NONE)},
};
/* clang-format on */

static unsigned next_state(uint8_t entry)
{
    assert(entry != 0);
    return entry - 1U;
}

void replica_step(enum replica_state *state, enum replica_event event)
{
    *state = next_state(replica_table[*state][event]);
}

void repair_step(enum repair_state *state, enum repair_event event)
{
    *state = next_state(repair_table[*state][event]);
}

bool replica_applies(enum replica_state state)
{
    return state == REPLICA_SOUND || state == REPLICA_BAD_PAGE;
}

bool replica_has_bad_page(enum replica_state state)
{
    return state != REPLICA_SOUND && state != REPLICA_EVICTED;
}

bool evidence_makes_suspect(struct evidence e)
{
    return e.scrub == SCRUB_RESULT_MISMATCH || e.outvoted || e.state == REPLICA_STRANDED;
}

bool evidence_needs_repair(struct evidence e)
{
    return evidence_makes_suspect(e) || e.scrub == SCRUB_RESULT_CORRUPT ||
           replica_has_bad_page(e.state);
}
