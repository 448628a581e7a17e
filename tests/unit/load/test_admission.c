/* SPDX-License-Identifier: MIT */
/* admission.c: the window, the debt, turns among accounts, and what counts as overload. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "load/admission.h"

enum { TICKETS = 1000, QUARTER = ADMISSION_WINDOW / 4, SECOND_US = 1000 * 1000 };

static struct admission_control control;
static struct ticket tickets[TICKETS];
static uint64_t now_us;

static int setup(void **state)
{
    (void)state;
    memset(tickets, 0, sizeof(tickets));
    admission_init(&control);
    now_us = SECOND_US;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (int i = 0; i < TICKETS; i++)
        admission_end(&control, &tickets[i]);
    admission_close(&control);
    return 0;
}

static bool ask(int i, uint64_t sender, uint64_t weight)
{
    tickets[i].weight = weight;
    return admission_ask(&control, &tickets[i], sender, now_us);
}

static struct ticket *next(void)
{
    return admission_next(&control, now_us);
}

static void the_window_is_first_in_first_out(void **state)
{
    (void)state;
    for (int i = 0; i < 6; i++)
        assert_int_equal(ask(i, 1, QUARTER), i < 4);
    assert_false(ask(6, 1, 1));
    tickets[7].is_retry = true;
    assert_false(ask(7, 1, QUARTER));
    assert_null(next());
    admission_end(&control, &tickets[4]); /* withdrawn */
    admission_end(&control, &tickets[0]);
    assert_ptr_equal(next(), &tickets[7]);
    assert_null(next());
    admission_end(&control, &tickets[1]);
    assert_ptr_equal(next(), &tickets[5]);
}

static void light_tickets_pass_the_backlog_of_others(void **state)
{
    (void)state;
    for (int i = 0; i < 20; i++)
        ask(i, 1 + (uint64_t)i, ADMISSION_WINDOW);
    for (int i = 20; i < TICKETS; i++)
        assert_true(ask(i, 100, 50));
}

static void accounts_take_turns_and_the_heaviest_does_not_starve(void **state)
{
    (void)state;
    for (int i = 0; i < 8; i++)
        assert_true(ask(i, 1 + (uint64_t)i, QUARTER));
    assert_false(ask(8, 20, (uint64_t)3 * ADMISSION_WINDOW));
    assert_false(ask(9, 21, QUARTER));
    assert_false(ask(10, 21, QUARTER));
    assert_false(ask(11, 22, QUARTER));
    for (int i = 0; i < 8; i++) {
        assert_null(next());
        admission_end(&control, &tickets[i]);
    }
    assert_ptr_equal(next(), &tickets[8]);
    assert_null(next());
    admission_end(&control, &tickets[8]);
    assert_ptr_equal(next(), &tickets[9]);
    assert_ptr_equal(next(), &tickets[11]);
    assert_ptr_equal(next(), &tickets[10]);
}

static void a_debt_outlasts_its_tickets_and_is_bounded(void **state)
{
    (void)state;
    admission_charge(&control, 1, (struct work){.elapsed_us = (uint64_t)100 * SECOND_US}, now_us);
    assert_true(ask(0, 2, 1));
    assert_false(ask(1, 1, 1));
    assert_false(ask(2, 1, 1));
    now_us += 2 * SECOND_US - 1;
    assert_null(next());
    now_us++;
    assert_ptr_equal(next(), &tickets[1]);
    assert_null(next());
    now_us += SECOND_US;
    assert_ptr_equal(next(), &tickets[2]);
}

/* Returns the work that was done within a minute. */
static uint64_t keep_busy(int outstanding, uint64_t each_us)
{
    uint64_t until_us = now_us + (uint64_t)60 * SECOND_US, work_us = 0;
    for (int i = 0; i < outstanding; i++)
        ask(i, 1, QUARTER);
    for (int i = 0; now_us < until_us; i = (i + 1) % outstanding) {
        while (next() || tickets[i].state != TICKET_ADMITTED)
            now_us += 100;
        now_us += each_us;
        work_us += each_us;
        admission_charge(&control, 1, (struct work){each_us, each_us}, now_us);
        admission_end(&control, &tickets[i]);
        ask(i, 1, QUARTER);
    }
    return work_us;
}

static void a_backlog_gets_half_of_the_time_and_is_an_overload(void **state)
{
    (void)state;
    assert_in_range(keep_busy(20, 100000), 29 * SECOND_US, 31 * SECOND_US);
    assert_int_equal(admission_overloader(&control, now_us), 1);
    assert_int_equal(admission_overloader(&control, now_us + (uint64_t)10 * SECOND_US), 0);
}

static void one_costly_command_at_a_time_is_no_overload(void **state)
{
    (void)state;
    keep_busy(1, 100000);
    assert_int_equal(admission_overloader(&control, now_us), 0);
}

static void many_cheap_commands_are_no_overload(void **state)
{
    (void)state;
    keep_busy(20, 5000);
    assert_int_equal(admission_overloader(&control, now_us), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_window_is_first_in_first_out),
        TEST(light_tickets_pass_the_backlog_of_others),
        TEST(accounts_take_turns_and_the_heaviest_does_not_starve),
        TEST(a_debt_outlasts_its_tickets_and_is_bounded),
        TEST(a_backlog_gets_half_of_the_time_and_is_an_overload),
        TEST(one_costly_command_at_a_time_is_no_overload),
        TEST(many_cheap_commands_are_no_overload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
