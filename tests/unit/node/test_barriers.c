/* SPDX-License-Identifier: MIT */
/* barriers.c against a driver that this test plays. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "node/requests/barriers.h"

enum { TIMEOUT_US = 5000000 };

static struct {
    raft_id leader;
    bool refuses;
    unsigned reads;
    uint64_t token;
} driver;

bool raft_driver_read(struct raft_driver *d, uint64_t token)
{
    (void)d;
    driver.reads++;
    driver.token = token;
    return !driver.refuses;
}

raft_id raft_driver_leader(const struct raft_driver *d)
{
    (void)d;
    return driver.leader;
}

static struct contact contact;
static struct barriers *barriers;

struct request {
    struct backend_barrier barrier;
    unsigned done;
    int status;
};

static void on_done(struct backend_barrier *barrier, int status)
{
    struct request *r = (struct request *)barrier;
    r->done++;
    r->status = status;
}

static void is_done(const struct request *r, int status)
{
    assert_int_equal(r->done, 1);
    assert_int_equal(r->status, status);
}

static void ask(struct request *r, bool need_session)
{
    *r = (struct request){.barrier = {.need_session = need_session, .done = on_done}};
    barriers_submit(barriers, &r->barrier);
}

static void pump(void)
{
    barriers_pump(barriers, NULL, clock_mono_us());
}

static void start(bool local)
{
    uint64_t now_us = clock_mono_us();
    driver = (typeof(driver)){.leader = 1};
    contact_init(&contact, TIMEOUT_US, now_us);
    contact_leader(&contact, true, now_us);
    barriers = barriers_init(&contact, local);
    barriers_applied(barriers, 10);
    barriers_session_open(barriers);
}

static int setup(void **state)
{
    (void)state;
    start(false);
    return 0;
}

static int setup_local(void **state)
{
    (void)state;
    start(true);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    barriers_close(barriers);
    return 0;
}

/* The leader may answer what this node asked before it was restarted. */
static void no_two_lives_use_the_same_token(void **state)
{
    (void)state;
    struct request r;
    uint64_t before;
    ask(&r, false);
    pump();
    before = driver.token;
    barriers_read_done(barriers, before, 10, true);
    is_done(&r, 0);
    barriers_close(barriers);
    start(false);
    ask(&r, false);
    pump();
    assert_true(driver.token > before);
    barriers_read_done(barriers, driver.token, 10, true);
    is_done(&r, 0);
}

static void all_who_wait_share_one_read_index(void **state)
{
    (void)state;
    struct request r[5];
    for (int i = 0; i < 5; i++)
        ask(&r[i], false);
    pump();
    assert_int_equal(driver.reads, 1);
    barriers_read_done(barriers, driver.token, 10, true);
    for (int i = 0; i < 5; i++)
        is_done(&r[i], 0);
}

/* Who asks after a round began may have seen a later write: it needs a round of its own. */
static void a_late_comer_needs_the_next_round(void **state)
{
    (void)state;
    struct request early, late;
    ask(&early, false);
    pump();
    uint64_t first = driver.token;
    ask(&late, false);
    barriers_read_done(barriers, first, 10, true);
    is_done(&early, 0);
    assert_int_equal(late.done, 0);
    pump();
    assert_true(driver.token != first);
    barriers_read_done(barriers, driver.token, 10, true);
    is_done(&late, 0);
}

static void a_look_waits_until_the_index_is_applied(void **state)
{
    (void)state;
    struct request r;
    ask(&r, false);
    pump();
    barriers_read_done(barriers, driver.token, 12, true);
    barriers_applied(barriers, 11);
    assert_int_equal(r.done, 0);
    barriers_applied(barriers, 12);
    is_done(&r, 0);
}

static void a_failed_round_is_asked_again(void **state)
{
    (void)state;
    struct request r;
    ask(&r, false);
    pump();
    barriers_read_done(barriers, driver.token, 0, false);
    assert_int_equal(r.done, 0);
    /* Not at once: whoever refuses does so as fast as it is asked. */
    uint64_t now_us = clock_mono_us();
    uint64_t again_us = barriers_pump(barriers, NULL, now_us);
    assert_int_equal(driver.reads, 1);
    assert_in_range(again_us, now_us, now_us + 1000000);
    assert_int_equal(barriers_pump(barriers, NULL, again_us), UINT64_MAX);
    assert_int_equal(driver.reads, 2);
    barriers_read_done(barriers, driver.token, 3, true);
    is_done(&r, 0);
}

static void a_lost_round_is_asked_again_of_the_next_leader(void **state)
{
    (void)state;
    struct request r;
    ask(&r, false);
    pump();
    uint64_t lost = driver.token;
    barriers_resend(barriers);
    pump();
    assert_int_equal(driver.reads, 2);
    barriers_read_done(barriers, lost, 3, true); /* nobody's any more */
    assert_int_equal(r.done, 0);
    barriers_read_done(barriers, driver.token, 3, true);
    is_done(&r, 0);
}

/* The loop looks all the while, and then fails what is overdue. */
static void wait_for_timeout(void)
{
    uint64_t end_us = clock_mono_us() + TIMEOUT_US;
    for (uint64_t us = end_us - TIMEOUT_US; us < end_us; us += CONTACT_POLL_MS * 1000)
        contact_poll(&contact, us);
    barriers_expire(barriers, end_us);
}

static void without_an_answer_it_times_out_and_then_refuses(void **state)
{
    (void)state;
    struct request first, second;
    ask(&first, false);
    pump();
    wait_for_timeout();
    is_done(&first, -ETIMEDOUT);
    ask(&second, false);
    is_done(&second, -ETIMEDOUT);
    /* Nobody is let through to find out that the cluster answers again, so a probe does. */
    barriers_pump(barriers, NULL, clock_mono_us() + 1000000);
    assert_int_equal(driver.reads, 2);
    barriers_read_done(barriers, driver.token, 3, true);
    assert_false(contact_refuses(&contact, clock_mono_us()));
}

static void all_wait_for_the_session(void **state)
{
    (void)state;
    struct request change, look;
    barriers_close(barriers);
    barriers = barriers_init(&contact, false);
    barriers_applied(barriers, 10);
    ask(&change, true);
    ask(&look, false);
    pump();
    barriers_read_done(barriers, driver.token, 3, true);
    assert_int_equal(change.done + look.done, 0);
    barriers_session_open(barriers);
    is_done(&change, 0);
    is_done(&look, 0);
}

static void the_dead_are_answered_once(void **state)
{
    (void)state;
    struct request asked, looking;
    ask(&asked, false);
    barriers_cancel(&asked.barrier);
    is_done(&asked, -EINTR);
    ask(&looking, false);
    pump();
    barriers_read_done(barriers, driver.token, 99, true);
    barriers_cancel(&looking.barrier);
    barriers_cancel(&looking.barrier);
    is_done(&looking, -EINTR);
    barriers_applied(barriers, 99);
    assert_int_equal(looking.done, 1);
}

static void who_meets_damage_waits_until_it_is_mended(void **state)
{
    (void)state;
    struct request early, waits, late;
    early = waits = late = (struct request){.barrier = {.need_repaired = true, .done = on_done}};
    barriers_submit(barriers, &early.barrier);
    is_done(&early, 0); /* it has been mended since */
    barriers_corrupt(barriers);
    barriers_submit(barriers, &waits.barrier);
    assert_true(barriers_pending(barriers));
    assert_int_equal(waits.done, 0);
    barriers_repaired(barriers);
    is_done(&waits, 0);

    barriers_corrupt(barriers);
    barriers_submit(barriers, &late.barrier);
    uint64_t late_us = clock_mono_us() + TIMEOUT_US;
    barriers_expire(barriers, late_us);
    is_done(&late, -EUCLEAN);
    assert_false(contact_refuses(&contact, late_us)); /* the others can be asked */
}

static void with_local_consistency_nobody_is_asked(void **state)
{
    (void)state;
    struct request r;
    driver.leader = 0;
    ask(&r, false);
    is_done(&r, 0);
    assert_int_equal(driver.reads, 0);
}

static void a_barrier_is_runnable_until_a_leader_is_asked(void **state)
{
    (void)state;
    struct request r;
    uint64_t now_us = clock_mono_us();
    assert_false(barriers_runnable(barriers, NULL, now_us));
    ask(&r, false);
    driver.leader = 0;
    assert_false(barriers_runnable(barriers, NULL, now_us));
    driver.leader = 1;
    assert_true(barriers_runnable(barriers, NULL, now_us));
    pump();
    assert_false(barriers_runnable(barriers, NULL, now_us));
    barriers_resend(barriers);
    assert_true(barriers_runnable(barriers, NULL, now_us));
    barriers_cancel(&r.barrier);
    assert_false(barriers_runnable(barriers, NULL, now_us));
}

/* Lets the timeout pass, with the polls of a running loop. Returns the time. */
static uint64_t outwait(void)
{
    uint64_t now_us = clock_mono_us();
    for (uint64_t end_us = now_us + TIMEOUT_US + 1; now_us < end_us;) {
        now_us += CONTACT_POLL_MS * 1000;
        contact_poll(&contact, now_us);
        barriers_expire(barriers, now_us);
    }
    return now_us;
}

static void a_leader_that_gives_no_read_index_is_no_quorum(void **state)
{
    (void)state;
    struct request r;
    ask(&r, false);
    pump();
    assert_false(barriers_lack_quorum(barriers, clock_mono_us()));
    uint64_t now_us = outwait();
    assert_int_equal(r.status, -ETIMEDOUT);
    assert_true(barriers_lack_quorum(barriers, now_us));
    barriers_read_done(barriers, driver.token, 10, true);
    assert_false(barriers_lack_quorum(barriers, now_us));
}

static void a_backlog_is_no_lack_of_a_quorum(void **state)
{
    (void)state;
    struct request r;
    ask(&r, false);
    pump();
    barriers_read_done(barriers, driver.token, 11, true);
    uint64_t now_us = outwait();
    assert_int_equal(r.status, -ETIMEDOUT);
    barriers_pump(barriers, NULL, now_us);
    assert_false(barriers_lack_quorum(barriers, now_us));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_barrier_is_runnable_until_a_leader_is_asked, setup,
                                        teardown),
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(all_who_wait_share_one_read_index),
        T(no_two_lives_use_the_same_token),
        T(a_late_comer_needs_the_next_round),
        T(a_look_waits_until_the_index_is_applied),
        T(a_failed_round_is_asked_again),
        T(a_lost_round_is_asked_again_of_the_next_leader),
        T(without_an_answer_it_times_out_and_then_refuses),
        T(a_leader_that_gives_no_read_index_is_no_quorum),
        T(a_backlog_is_no_lack_of_a_quorum),
        T(all_wait_for_the_session),
        T(the_dead_are_answered_once),
        T(who_meets_damage_waits_until_it_is_mended),
        cmocka_unit_test_setup_teardown(with_local_consistency_nobody_is_asked, setup_local,
                                        teardown),
    };
    return cmocka_run_group_tests_name("barriers", tests, NULL, NULL);
}
