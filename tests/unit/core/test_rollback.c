/* SPDX-License-Identifier: MIT */
/* A follower whose disk was rolled back to a longer log, with an earlier leader's entries. */
#include "rig.h"

enum { STALE_LAST = 10, APPLIED = 3, ACKNOWLEDGED = 8 };

static void append_after(struct rig *g, uint64_t index)
{
    rig_message(g, (struct raft_msg){.kind = RAFT_MSG_APPEND,
                                     .from = 2,
                                     .term = 2,
                                     .append = {.prev_index = index, .prev_term = 2}});
}

/* An append teaches it the leader's term; a heartbeat then names what it once acknowledged. */
static void meet_leader(struct rig *g)
{
    struct raft_config config = rig_config("vvv");
    rig_start_with(g, (struct raft_options){.id = 1}, 0, STALE_LAST, APPLIED, &config);
    append_after(g, STALE_LAST + 1);
    rig_persist(g);
    rig_message(g, (struct raft_msg){.kind = RAFT_MSG_HEARTBEAT,
                                     .from = 2,
                                     .term = 2,
                                     .heartbeat = {.commit = ACKNOWLEDGED, .round = 1}});
    assert_int_equal(g->core->amnesia, 0);
}

static void a_heartbeat_commits_no_stale_entry(void **state)
{
    (void)state;
    struct rig g;
    meet_leader(&g);
    assert_int_equal(raft_commit_index(g.core), APPLIED);
    rig_stop(&g);
}

static void a_mismatch_at_an_acknowledged_index_proves_a_rollback(void **state)
{
    (void)state;
    struct rig g;
    meet_leader(&g);
    append_after(&g, ACKNOWLEDGED + 1);
    assert_int_equal(g.core->amnesia, 0);
    append_after(&g, ACKNOWLEDGED);
    assert_int_equal(g.core->amnesia, RAFT_AMNESIA_OWN);
    rig_stop(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_heartbeat_commits_no_stale_entry),
        cmocka_unit_test(a_mismatch_at_an_acknowledged_index_proves_a_rollback),
    };
    return cmocka_run_group_tests_name("rollback", tests, NULL, NULL);
}
