/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuse/buffer/loss_record.h"

static struct ledger_losses record;
static pid_t exited;

bool __wrap_process_has_exited(pid_t thread);
bool __wrap_process_has_exited(pid_t thread)
{
    return thread == exited;
}

/* Each process has a session of its own, unless this is set. */
static pid_t shared_session;

pid_t __wrap_getsid(pid_t process);
pid_t __wrap_getsid(pid_t process)
{
    return shared_session && process >= shared_session ? shared_session : process;
}

static void many_victims_are_replaced_by_their_sessions(void **state)
{
    (void)state;
    record = (struct ledger_losses){0};
    exited = 0;
    shared_session = 10;
    struct ledger_loss *loss = loss_record_add(&record, 1, 100);
    loss_record_add_victim(&record, loss, 2, 100);
    for (pid_t process = 10; process < 5000; process++)
        loss_record_add_victim(&record, loss, process, 100);
    for (pid_t process = 1; process < 5000; process++)
        assert_int_equal(loss_record_victim_us(&record, loss, process),
                         process == 2 || process >= 10 ? 100 : 0);
    assert_int_equal(loss->all_victims_us, 0);
    shared_session = 0;
}

static void a_full_record_errs_towards_eio(void **state)
{
    (void)state;
    record = (struct ledger_losses){0};
    struct ledger_loss *loss = loss_record_add(&record, 1, 100);
    loss_record_put(&record, loss, 1, loss->at_us);
    for (pid_t process = 2; process <= LEDGER_WITNESSES + 1; process++)
        loss_record_add_victim(&record, loss, process, 100);
    assert_null(loss_record_find(&record, loss, 1));

    exited = 7;
    loss_record_add_victim(&record, loss, 5000, 100);
    assert_null(loss_record_find(&record, loss, 7));
    assert_int_equal(loss_record_find(&record, loss, 5000)->victim_us, 100);
    assert_false(loss_record_put(&record, loss, 1, loss->at_us));
    assert_int_equal(loss_record_victim_us(&record, loss, 5000), 100);
    assert_int_equal(loss->all_victims_us, 0);
    loss_record_add_victim(&record, loss, 5001, 100);
    assert_int_equal(loss->all_victims_us, 100);
}

static void a_hit_session_stays_when_its_leader_has_exited(void **state)
{
    (void)state;
    record = (struct ledger_losses){0};
    struct ledger_loss *loss = loss_record_add(&record, 1, 100);
    exited = 7;
    assert_true(loss_record_put(&record, loss, WITNESS_SESSION | exited, 100));
    assert_true(loss_record_put(&record, loss, WITNESS_JOB | exited, 200));
    for (pid_t process = 10; process < 10 + LEDGER_WITNESSES - 1; process++)
        loss_record_add_victim(&record, loss, process, 100);
    assert_null(loss_record_find(&record, loss, WITNESS_JOB | exited));
    assert_false(loss_record_put(&record, loss, WITNESS_SESSION | 8, 100));
    assert_int_equal(loss_record_find(&record, loss, WITNESS_SESSION | exited)->told_us, 100);
}

static void a_settled_loss_makes_room_first(void **state)
{
    (void)state;
    record = (struct ledger_losses){0};
    for (uint32_t volume = 1; volume <= LEDGER_LOSSES; volume++)
        loss_record_add(&record, volume, volume)->is_reported = volume > 1;
    loss_record_add_victim(&record, &record.losses[1], 9, 2);
    loss_record_put(&record, &record.losses[2], 9, record.losses[2].at_us);
    assert_ptr_equal(loss_record_add(&record, 1000, 1000), &record.losses[2]);
    assert_false(record.losses[2].is_reported);
    assert_int_equal(record.witnesses[1].key, 0);
    assert_true(loss_record_has_victim(&record, &record.losses[1]));
    assert_ptr_equal(loss_record_add(&record, 2, 1001), &record.losses[1]);
    assert_int_equal(record.used, LEDGER_LOSSES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_victims_are_replaced_by_their_sessions),
        cmocka_unit_test(a_full_record_errs_towards_eio),
        cmocka_unit_test(a_hit_session_stays_when_its_leader_has_exited),
        cmocka_unit_test(a_settled_loss_makes_room_first),
    };
    return cmocka_run_group_tests_name("loss_record", tests, NULL, NULL);
}
