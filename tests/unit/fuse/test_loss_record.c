/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuse/buffer/loss_record.h"

static struct ledger_losses kept;
static struct loss_record record = {.kept = &kept};
static pid_t exited;

bool __wrap_process_has_exited(pid_t thread);
bool __wrap_process_has_exited(pid_t thread)
{
    return thread == exited;
}

static int clear(void **state)
{
    (void)state;
    kept = (struct ledger_losses){0};
    array_free(&record.spilled);
    exited = 0;
    return 0;
}

static struct ledger_loss *fill_with_victims(void)
{
    struct ledger_loss *loss = loss_record_add(&record, 1, 100);
    for (pid_t process = 1; process <= LEDGER_WITNESSES; process++)
        loss_record_add_victim(&record, loss, process, 100);
    return loss;
}

static void a_full_record_stays_exact(void **state)
{
    (void)state;
    struct ledger_loss *loss = fill_with_victims();
    for (pid_t process = 2000; process < 3000; process++)
        loss_record_add_victim(&record, loss, process, 100);
    for (pid_t process = 1; process < 4000; process++)
        assert_int_equal(loss_record_victim_us(&record, loss, process),
                         process <= LEDGER_WITNESSES || process / 1000 == 2 ? 100 : 0);
    loss_record_put(&record, loss, WITNESS_EVERYONE, 200);
    assert_int_equal(loss_record_victim_us(&record, loss, 3000), 200);
}

static void the_kept_part_errs_towards_eio(void **state)
{
    (void)state;
    struct ledger_loss *loss = fill_with_victims(), *other = loss_record_add(&record, 2, 100);
    loss_record_put(&record, loss, 5000, 100);
    loss_record_put(&record, loss, WITNESS_JOB | 5000, 400);
    assert_int_equal(loss->all_victims_us, 0);
    loss_record_add_victim(&record, loss, 5001, 200);
    assert_int_equal(loss->all_victims_us, 200);
    loss_record_put(&record, loss, WITNESS_SESSION | 5001, 300);
    assert_int_equal(loss->all_victims_us, 300);
    loss_record_cover_spilled(&record, other);
    assert_int_equal(other->all_victims_us, 0);

    loss_record_forget(loss_record_find(&record, loss, WITNESS_SESSION | 5001));
    loss_record_cover_spilled(&record, loss);
    assert_int_equal(loss->all_victims_us, 200);
}

static void only_a_bystander_that_has_exited_makes_room(void **state)
{
    (void)state;
    struct ledger_loss *loss = loss_record_add(&record, 1, 100);
    exited = 7;
    loss_record_put(&record, loss, WITNESS_SESSION | exited, 100);
    loss_record_put(&record, loss, exited, 100);
    for (pid_t process = 10; process < 10 + LEDGER_WITNESSES - 1; process++)
        loss_record_add_victim(&record, loss, process, 100);
    assert_null(loss_record_find(&record, loss, exited));
    assert_int_equal(loss_record_find(&record, loss, WITNESS_SESSION | exited)->told_us, 100);
    assert_int_equal(loss->all_victims_us, 0);
}

static void a_settled_loss_makes_room_first(void **state)
{
    (void)state;
    for (uint32_t volume = 1; volume <= LEDGER_LOSSES; volume++)
        loss_record_add(&record, volume, volume)->is_reported = volume > 1;
    loss_record_add_victim(&record, &kept.losses[1], 9, 2);
    loss_record_put(&record, &kept.losses[2], 9, kept.losses[2].at_us);
    assert_ptr_equal(loss_record_add(&record, 1000, 1000), &kept.losses[2]);
    assert_false(kept.losses[2].is_reported);
    assert_int_equal(kept.witnesses[1].key, 0);
    assert_true(loss_record_has_victim(&record, &kept.losses[1]));
    assert_ptr_equal(loss_record_add(&record, 2, 1001), &kept.losses[1]);
    assert_int_equal(kept.used, LEDGER_LOSSES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_full_record_stays_exact, clear),
        cmocka_unit_test_teardown(the_kept_part_errs_towards_eio, clear),
        cmocka_unit_test_teardown(only_a_bystander_that_has_exited_makes_room, clear),
        cmocka_unit_test_teardown(a_settled_loss_makes_room_first, clear),
    };
    return cmocka_run_group_tests_name("loss_record", tests, NULL, NULL);
}
