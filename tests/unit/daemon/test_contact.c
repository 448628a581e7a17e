/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "daemon/contact.h"

enum { TIMEOUT = 5000 };

static void a_leaderless_node_refuses_after_the_timeout(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 1000);
    assert_false(contact_refuses(&c, 1000 + TIMEOUT - 1));
    assert_true(contact_refuses(&c, 1000 + TIMEOUT));
    contact_leader(&c, true, 7000);
    assert_false(contact_refuses(&c, 7000));
}

static void the_deadline_runs_from_when_contact_was_lost(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_progress(&c, 20000);
    contact_leader(&c, false, 21000);
    /* Asked late in the outage: it does not get a full timeout of its own. */
    assert_false(contact_expired(&c, 25000, 25999));
    assert_true(contact_expired(&c, 25000, 26000));
}

static void no_progress_fails_all_and_then_new_ones_at_once(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_progress(&c, 10000);
    contact_watch(&c, 12000, 16999);
    assert_false(contact_refuses(&c, 16999));
    contact_watch(&c, 12000, 17000);
    assert_true(contact_refuses(&c, 17000));
    assert_true(contact_expired(&c, 16900, 17000));
    contact_progress(&c, 17500);
    assert_false(contact_refuses(&c, 17500));
}

static void an_idle_time_is_no_stall(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_progress(&c, 10);
    contact_watch(&c, 1000000, 1000001);
    assert_false(contact_refuses(&c, 1000001));
}

static void a_request_that_starves_fails_alone(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_progress(&c, 20000);
    contact_watch(&c, 11000, 21000);
    assert_true(contact_expired(&c, 11000, 21000));
    assert_false(contact_expired(&c, 12000, 21000));
}

static void a_new_leader_ends_a_stall(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_watch(&c, 1, 1 + TIMEOUT);
    assert_true(contact_refuses(&c, 1 + TIMEOUT));
    contact_leader(&c, false, 6003);
    contact_leader(&c, true, 6004);
    assert_false(contact_refuses(&c, 6005));
}

/* Followers of a paused leader may hear of the next one without a time between them. */
static void a_leader_that_takes_over_ends_a_stall(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, TIMEOUT, 0);
    contact_leader(&c, true, 1);
    contact_watch(&c, 1, 1 + TIMEOUT);
    contact_leader(&c, true, 6000);
    contact_watch(&c, 1, 6001); /* one who has waited all the time goes on waiting */
    assert_false(contact_refuses(&c, 6001));
    contact_watch(&c, 1, 6000 + TIMEOUT);
    assert_true(contact_refuses(&c, 6000 + TIMEOUT));
}

/* It was stopped, and what the others have sent is not read yet. */
static void what_a_node_has_missed_counts_for_nothing(void **state)
{
    (void)state;
    const uint64_t timeout = 1000 * 1000, look = CONTACT_POLL_MS * 1000, away = 5 * timeout;
    struct contact c;
    contact_init(&c, timeout, 1);
    contact_leader(&c, true, 1);
    contact_poll(&c, look);
    uint64_t back = look + away;
    assert_false(contact_expired(&c, 1, back)); /* before the loop looks */
    contact_poll(&c, back);
    contact_watch(&c, 1, back);
    assert_false(contact_expired(&c, 1, back));
    for (uint64_t now = back; now < back + timeout; now += look) {
        contact_poll(&c, now);
        contact_watch(&c, 1, now);
        assert_false(contact_expired(&c, 1, now));
        assert_false(contact_waited(&c, 1, now));
    }
    contact_poll(&c, back + timeout);
    contact_watch(&c, 1, back + timeout);
    assert_true(contact_expired(&c, 1, back + timeout));
}

static void a_leader_is_not_missed_by_who_was_away(void **state)
{
    (void)state;
    const uint64_t timeout = 1000 * 1000, back = 5 * timeout;
    struct contact c;
    contact_init(&c, timeout, 1);
    assert_true(contact_is_lost(&c));
    assert_false(contact_refuses(&c, back));
    contact_poll(&c, back);
    assert_false(contact_refuses(&c, back));
    contact_poll(&c, back + timeout);
    contact_poll(&c, back + timeout + 1);
    assert_false(contact_refuses(&c, back + timeout + 1)); /* away again */
    for (uint64_t now = back + timeout; now <= back + 2 * timeout; now += CONTACT_POLL_MS * 1000)
        contact_poll(&c, now);
    assert_true(contact_refuses(&c, back + 2 * timeout));
}

static const uint64_t second = 1000 * 1000, poll_us = CONTACT_POLL_MS * 1000;
static const uint64_t away_us = CONTACT_AWAY_MS * 1000, grace_us = CONTACT_GRACE_MS * 1000;

/* The loop runs for that long. Returns the time. */
static uint64_t run_for(struct contact *c, uint64_t span_us)
{
    for (uint64_t end_us = c->polled_us + span_us; c->polled_us < end_us;)
        contact_poll(c, c->polled_us + poll_us);
    return c->polled_us;
}

static uint64_t pause_for(struct contact *c, uint64_t span_us)
{
    contact_poll(c, c->polled_us + span_us);
    return c->polled_us;
}

/* A process that runs for run_us between pauses fails a request late, but not much later. */
static void check_recurring_pauses(uint64_t timeout, uint64_t run_us, bool has_leader)
{
    struct contact c;
    contact_init(&c, timeout, 1);
    contact_leader(&c, true, 1);
    uint64_t now = pause_for(&c, 1000 * second); /* idle */
    const uint64_t asked = contact_clock(&c, now);
    contact_leader(&c, has_leader, now);
    for (uint64_t ran = 0; ran < timeout + grace_us; ran += run_us + away_us) {
        contact_watch(&c, asked, now);
        assert_false(contact_expired(&c, asked, now));
        run_for(&c, run_us);
        now = pause_for(&c, 10 * second);
    }
    contact_watch(&c, asked, now);
    assert_true(contact_waited(&c, asked, now));
    assert_true(contact_refuses(&c, now));
    assert_true(contact_refuses(&c, pause_for(&c, 10 * second)));
}

static void recurring_pauses_postpone_no_deadline_for_ever(void **state)
{
    (void)state;
    for (int has_leader = 0; has_leader <= 1; has_leader++) {
        check_recurring_pauses(second, 0, has_leader);
        check_recurring_pauses(5 * second, second, has_leader);
        check_recurring_pauses(600 * second, second, has_leader);
    }
}

static void an_early_pause_is_left_out_of_the_count(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, 60 * second, 1);
    run_for(&c, 20 * second);
    pause_for(&c, 1000 * second);
    assert_false(contact_refuses_capped(&c, run_for(&c, 10 * second - away_us - poll_us)));
    assert_true(contact_refuses_capped(&c, run_for(&c, poll_us)));
    assert_false(contact_refuses(&c, run_for(&c, 30 * second - poll_us)));
    assert_true(contact_refuses(&c, run_for(&c, poll_us)));
}

static void a_late_pause_leaves_time_to_hear_the_others(void **state)
{
    (void)state;
    struct contact c;
    contact_init(&c, 60 * second, 1);
    run_for(&c, 59 * second);
    pause_for(&c, 1000 * second);
    assert_false(contact_refuses(&c, run_for(&c, grace_us - poll_us)));
    assert_true(contact_refuses(&c, run_for(&c, poll_us)));
}

static void a_successor_inherits_an_outage_but_has_grace_after_a_slow_start(void **state)
{
    (void)state;
    const uint64_t start = 1000 * second;
    struct contact c;
    contact_init(&c, second, start);
    contact_inherit(&c, 1, true, start);
    assert_int_equal(c.no_leader_since_us, 1);
    assert_true(contact_refuses(&c, start));
    pause_for(&c, 10 * second);
    assert_false(contact_refuses(&c, run_for(&c, second - poll_us)));
    assert_true(contact_refuses(&c, run_for(&c, poll_us)));

    contact_init(&c, second, start);
    contact_inherit(&c, 1, false, start);
    assert_int_equal(c.no_leader_since_us, 1);
    assert_false(contact_refuses(&c, run_for(&c, second - poll_us)));
    assert_true(contact_refuses(&c, run_for(&c, poll_us)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leaderless_node_refuses_after_the_timeout),
        cmocka_unit_test(the_deadline_runs_from_when_contact_was_lost),
        cmocka_unit_test(no_progress_fails_all_and_then_new_ones_at_once),
        cmocka_unit_test(an_idle_time_is_no_stall),
        cmocka_unit_test(a_request_that_starves_fails_alone),
        cmocka_unit_test(a_new_leader_ends_a_stall),
        cmocka_unit_test(a_leader_that_takes_over_ends_a_stall),
        cmocka_unit_test(what_a_node_has_missed_counts_for_nothing),
        cmocka_unit_test(a_leader_is_not_missed_by_who_was_away),
        cmocka_unit_test(recurring_pauses_postpone_no_deadline_for_ever),
        cmocka_unit_test(an_early_pause_is_left_out_of_the_count),
        cmocka_unit_test(a_late_pause_leaves_time_to_hear_the_others),
        cmocka_unit_test(a_successor_inherits_an_outage_but_has_grace_after_a_slow_start),
    };
    return cmocka_run_group_tests_name("contact", tests, NULL, NULL);
}
