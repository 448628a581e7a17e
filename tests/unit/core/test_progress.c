/* SPDX-License-Identifier: MIT */
/* Entries are sent again only after a refusal; silence leads to empty appends. */
#include "rig.h"

static struct progress fresh(uint64_t next)
{
    struct progress p;
    progress_reset(&p, 2, next, 0);
    return p;
}

static void checks_back_off_until_there_is_progress(void **state)
{
    (void)state;
    struct progress p = fresh(5);
    uint64_t now_us = 0, pauses[8];
    progress_sent(&p, 9, 100, now_us);
    for (int i = 0; i < 8; i++) {
        uint64_t sent_us = now_us;
        while (!p.check_due)
            progress_heard(&p, 100, now_us += 10);
        assert_false(progress_has_room(&p));
        progress_check_sent(&p, now_us);
        pauses[i] = now_us - sent_us;
    }
    assert_int_equal(pauses[0], 100);
    assert_int_equal(pauses[1], 200);
    assert_int_equal(pauses[4], 1600);
    assert_int_equal(pauses[7], 1600); /* but not for ever */
    assert_true(progress_matched(&p, 7, now_us));
    progress_heard(&p, 100, now_us + 100);
    assert_true(p.check_due);
    assert_true(progress_matched(&p, 9, now_us + 100));
    progress_heard(&p, 100, now_us + 10000);
    assert_false(p.check_due);
}

static const struct raft_msg *append_after_a_heartbeat(struct rig *g, raft_id to)
{
    g->now_us += RIG_HEARTBEAT_US;
    rig_echo(g, to);
    const struct raft_send *s = rig_sent(g, RAFT_MSG_APPEND, to, 0);
    return s ? &s->msg : NULL;
}

static void propose_large(struct rig *g)
{
    static const uint32_t bytes = RAFT_MAX_ENTRY_BYTES;
    rig_step(g, (struct raft_event){.kind = RAFT_PROPOSE, .propose = {1, &bytes}});
}

static void a_slow_member_is_sent_nothing_twice(void **state)
{
    (void)state;
    struct rig g;
    int checks = 0;
    rig_start(&g, 0, 10, "vvv");
    rig_lead(&g);
    for (int i = 0; i < 8; i++)
        propose_large(&g);
    for (int i = 0; i < 100; i++) {
        const struct raft_msg *m = append_after_a_heartbeat(&g, 2);
        if (!m)
            continue;
        checks++;
        assert_int_equal(m->append.count, 0);
        assert_int_equal(m->append.prev_index, 15); /* four entries fill the window */
    }
    assert_int_equal(checks, 9);
    /* Writes would stop while the transfer waits for it. */
    rig_step(&g, (struct raft_event){.kind = RAFT_TRANSFER, .transfer = {2}});
    assert_int_equal(g.out->refusal, RAFT_BUSY);
    rig_stop(&g);
}

static void a_refused_check_is_acted_on_once(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 10, "vvv");
    rig_lead(&g);
    propose_large(&g);
    assert_non_null(append_after_a_heartbeat(&g, 2));
    rig_answer(&g, 2, false, 12, 11);
    assert_int_equal(rig_sent(&g, RAFT_MSG_APPEND, 2, 0)->msg.append.count, 1);
    rig_answer(&g, 2, false, 12, 11);
    assert_null(rig_sent(&g, RAFT_MSG_APPEND, 2, 0));
    assert_null(append_after_a_heartbeat(&g, 2)); /* the refusal has not reset the back-off */
    assert_int_equal(append_after_a_heartbeat(&g, 2)->append.count, 0);
    rig_answer(&g, 2, false, 12, 11);
    assert_int_equal(rig_sent(&g, RAFT_MSG_APPEND, 2, 0)->msg.append.count, 1);
    rig_stop(&g);
}

/* A refusal leaves at once, so it overtakes the acknowledgement of what came before the gap. */
static void a_late_acknowledgement_does_not_repeat_the_probe(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 2000, "vvv");
    rig_lead(&g);
    rig_answer(&g, 3, false, 2000, 10);
    assert_int_equal(rig_sent(&g, RAFT_MSG_APPEND, 3, 0)->msg.append.prev_index, 10);
    rig_answer(&g, 3, true, 10, 0);
    assert_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    rig_answer(&g, 3, true, 522, 0);
    assert_int_equal(rig_sent(&g, RAFT_MSG_APPEND, 3, 0)->msg.append.prev_index, 522);
    rig_stop(&g);
}

static void the_window_closes_and_opens(void **state)
{
    (void)state;
    struct progress p = fresh(1);
    progress_replicate(&p);
    for (uint64_t i = 1; i <= RAFT_MAX_INFLIGHT; i++) {
        assert_true(progress_has_room(&p));
        progress_sent(&p, i, 1, 0);
    }
    assert_false(progress_has_room(&p));
    assert_true(progress_matched(&p, 10, 1));
    assert_int_equal(p.count, RAFT_MAX_INFLIGHT - 10);
    assert_true(progress_has_room(&p));
    progress_sent(&p, RAFT_MAX_INFLIGHT + 1, RAFT_MAX_INFLIGHT_BYTES, 1);
    assert_false(progress_has_room(&p));
    progress_snapshot(&p);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.bytes, 0);
    assert_false(progress_has_room(&p));
}

/* Duplicates of an answer would otherwise each send the next megabyte, for ever (dqlite #276). */
static void an_answer_without_news_sends_nothing(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 2000, "vvv"); /* sizes of old entries are not known: one at a time */
    rig_lead(&g);
    rig_answer(&g, 3, false, 2000, 10);
    assert_non_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    rig_answer(&g, 3, true, 522, 0);
    assert_non_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    rig_answer(&g, 3, true, 522, 0);
    assert_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    rig_echo(&g, 3);
    assert_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    g.now_us += RIG_HEARTBEAT_US;
    rig_echo(&g, 3);
    assert_non_null(rig_sent(&g, RAFT_MSG_APPEND, 3, 0));
    rig_stop(&g);
}

/* Before it has answered once, a broken connection does not make the leader start from entry 1. */
static void a_guess_outlives_a_lost_connection(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 2000, "vvv");
    rig_lead(&g);
    rig_step(&g, (struct raft_event){.kind = RAFT_PEER_LOST, .lost = {3}});
    const struct raft_send *s = rig_sent(&g, RAFT_MSG_APPEND, 3, 0);
    assert_non_null(s);
    assert_int_equal(s->msg.append.prev_index, 2000);
    rig_stop(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(checks_back_off_until_there_is_progress),
        cmocka_unit_test(a_slow_member_is_sent_nothing_twice),
        cmocka_unit_test(a_refused_check_is_acted_on_once),
        cmocka_unit_test(a_late_acknowledgement_does_not_repeat_the_probe),
        cmocka_unit_test(the_window_closes_and_opens),
        cmocka_unit_test(an_answer_without_news_sends_nothing),
        cmocka_unit_test(a_guess_outlives_a_lost_connection),
    };
    return cmocka_run_group_tests_name("progress", tests, NULL, NULL);
}
