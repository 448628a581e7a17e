/* SPDX-License-Identifier: MIT */
/* When members hear of a commit: at once, but for those that await nothing in a burst. */
#include "rig.h"

enum { COMMIT_NOTIFY_US = 1000, BURST = 16, LONGEST_US = 4 * COMMIT_NOTIFY_US };

static void propose(struct rig *g, raft_id from)
{
    static const uint32_t bytes = 10;
    rig_step(g, (struct raft_event){.kind = RAFT_PROPOSE,
                                    .propose = {.count = 1, .bytes = &bytes, .from = from}});
    assert_int_equal(g->out->refusal, RAFT_ACCEPTED);
}

static bool is_told(const struct rig *g, raft_id member)
{
    const struct raft_send *sent = rig_sent(g, RAFT_MSG_HEARTBEAT, member, 0);
    return sent && sent->msg.heartbeat.commit == raft_last_index(g->core);
}

/* The second answer commits. */
static void commit(struct rig *g)
{
    rig_answer(g, 2, true, raft_last_index(g->core), 0);
    rig_answer(g, 3, true, raft_last_index(g->core), 0);
    assert_int_equal(raft_commit_index(g->core), raft_last_index(g->core));
}

static void write_some(struct rig *g, int count)
{
    for (int i = 0; i < count; i++) {
        rig_persist(g);
        propose(g, 0);
        commit(g);
    }
}

static void lead(struct rig *g)
{
    struct raft_config config = rig_config("vvv");
    rig_start_with(g, (struct raft_options){.id = 1, .commit_notify_us = COMMIT_NOTIFY_US}, 0, 10,
                   10, &config);
    rig_lead(g);
    commit(g);
    g->now_us += COMMIT_NOTIFY_US;
}

static void in_a_burst_the_next_append_tells(void **state)
{
    (void)state;
    struct rig g;
    lead(&g);
    write_some(&g, BURST);
    assert_true(is_told(&g, 2) && is_told(&g, 3));
    write_some(&g, 1);
    assert_int_equal(g.out->send_count, 0);
    assert_int_equal(g.out->wake_at_us, g.now_us + COMMIT_NOTIFY_US);
    propose(&g, 0);
    assert_int_equal(g.out->send_count, 2);
    assert_int_equal(rig_sent(&g, RAFT_MSG_APPEND, 2, 0)->msg.append.commit,
                     raft_commit_index(g.core));
    assert_true(g.out->wake_at_us > g.now_us + LONGEST_US);
    rig_stop(&g);
}

static void the_end_of_a_burst_is_told_soon(void **state)
{
    (void)state;
    struct rig g;
    lead(&g);
    write_some(&g, 100 * BURST);
    assert_int_equal(g.out->wake_at_us, g.now_us + LONGEST_US);
    rig_tick(&g, LONGEST_US);
    assert_true(is_told(&g, 2) && is_told(&g, 3));
    write_some(&g, 1);
    assert_true(is_told(&g, 2) && is_told(&g, 3));
    rig_stop(&g);
}

static void a_proposer_is_served_first_and_told_at_once(void **state)
{
    (void)state;
    struct rig g;
    lead(&g);
    write_some(&g, 2 * BURST);
    propose(&g, 3);
    assert_int_equal(g.out->sends[0].msg.to, 3);
    commit(&g);
    assert_true(is_told(&g, 3) && !is_told(&g, 2));
    rig_stop(&g);
}

static void a_reader_is_told_at_once(void **state)
{
    (void)state;
    struct rig g;
    lead(&g);
    write_some(&g, 2 * BURST);
    rig_persist(&g);
    propose(&g, 0);
    rig_message(
        &g, (struct raft_msg){.kind = RAFT_MSG_READ, .from = 2, .term = 2, .read = {.token = 1}});
    commit(&g);
    assert_true(is_told(&g, 2) && !is_told(&g, 3));
    rig_stop(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(in_a_burst_the_next_append_tells),
        cmocka_unit_test(the_end_of_a_burst_is_told_soon),
        cmocka_unit_test(a_proposer_is_served_first_and_told_at_once),
        cmocka_unit_test(a_reader_is_told_at_once),
    };
    return cmocka_run_group_tests_name("commit_notify", tests, NULL, NULL);
}
