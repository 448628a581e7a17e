/* SPDX-License-Identifier: MIT */
/* repair/states.c: what must hold after any sequence of the events that the callers can raise. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/repair/states.h"

/* The conditions of store_repair.c. */
static bool can_happen(enum replica_state state, enum replica_event event)
{
    if (event == REPLICA_ON_QUERY_FAILED)
        return replica_applies(state);
    return event != REPLICA_ON_ALONE || !replica_applies(state);
}

static void check_transition(enum replica_state before, enum replica_event event)
{
    enum replica_state after = before;
    replica_step(&after, event);
    bool installed = event == REPLICA_ON_INSTALLED;
    bool stops = event == REPLICA_ON_APPLY_FAILED || event == REPLICA_ON_APPLY_EVICTED;
    bool finds_page = event == REPLICA_ON_QUERY_FAILED || event == REPLICA_ON_APPLY_FAILED ||
                      event == REPLICA_ON_ALONE;
    bool clears_page = installed || (event == REPLICA_ON_SCRUB_PASSED && replica_applies(before));
    bool is_stranded = event == REPLICA_ON_ALONE || (before == REPLICA_STRANDED && !installed);
    assert_int_equal(replica_applies(after), installed || (replica_applies(before) && !stops));
    assert_int_equal(replica_has_bad_page(after),
                     finds_page || (replica_has_bad_page(before) && !clears_page));
    assert_int_equal(after == REPLICA_STRANDED, is_stranded);
}

static void only_a_snapshot_restarts_applying(void **state)
{
    (void)state;
    for (enum replica_state s = 0; s < REPLICA_STATES; s++)
        for (enum replica_event e = 0; e < REPLICA_EVENTS; e++)
            if (can_happen(s, e))
                check_transition(s, e);
}

static enum repair_state after(enum repair_state state, enum repair_event event)
{
    repair_step(&state, event);
    return state;
}

static void an_eviction_is_remembered_until_a_snapshot_is_installed(void **state)
{
    (void)state;
    for (enum repair_state s = 0; s < REPAIR_STATES; s++) {
        assert_int_equal(after(s, REPAIR_ON_EVICTED), REPAIR_REFILLING);
        assert_int_equal(after(s, REPAIR_ON_CORRUPT), s == REPAIR_REFILLING ? s : REPAIR_REPLACING);
        assert_int_equal(after(s, REPAIR_ON_INSTALLED), REPAIR_NONE);
    }
    assert_int_equal(after(REPAIR_REPLACING, REPAIR_ON_NO_SOURCE), REPAIR_NONE);
}

static void a_bad_page_needs_repair_but_a_wrong_row_also_ends_serving(void **state)
{
    (void)state;
    const struct {
        struct evidence evidence;
        bool needs_repair, is_suspect;
    } cases[] = {
        {{REPLICA_SOUND, SCRUB_RESULT_OK, false}, false, false},
        {{REPLICA_SOUND, SCRUB_RESULT_FAILED, false}, false, false},
        {{REPLICA_EVICTED, SCRUB_RESULT_OK, false}, false, false},
        {{REPLICA_SOUND, SCRUB_RESULT_CORRUPT, false}, true, false},
        {{REPLICA_BAD_PAGE, SCRUB_RESULT_OK, false}, true, false},
        {{REPLICA_HALTED, SCRUB_RESULT_OK, false}, true, false},
        {{REPLICA_STRANDED, SCRUB_RESULT_OK, false}, true, true},
        {{REPLICA_SOUND, SCRUB_RESULT_MISMATCH, false}, true, true},
        {{REPLICA_SOUND, SCRUB_RESULT_OK, true}, true, true},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(evidence_needs_repair(cases[i].evidence), cases[i].needs_repair);
        assert_int_equal(evidence_makes_suspect(cases[i].evidence), cases[i].is_suspect);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_snapshot_restarts_applying),
        cmocka_unit_test(an_eviction_is_remembered_until_a_snapshot_is_installed),
        cmocka_unit_test(a_bad_page_needs_repair_but_a_wrong_row_also_ends_serving),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
