/* SPDX-License-Identifier: MIT */
/* lock_entries.c: which entries of the log a lock check must wait for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/requests/lock_entries.h"

enum { NODE = 11, SESSION = 12, INO = 13, OTHER = 14 };

static struct lock_entries entries;

static int setup(void **state)
{
    (void)state;
    entries = (struct lock_entries){0};
    return 0;
}

static uint64_t last(void)
{
    return lock_entries_last(&entries, &(struct checked_lock){NODE, SESSION, INO});
}

static uint64_t last_after(uint64_t index, struct command command)
{
    lock_entries_note(&entries, index, &command);
    return last();
}

static void only_its_own_lease_and_file_count(void **state)
{
    (void)state;
    const struct command unrelated[] = {
        {.op = COMMAND_END_LEASE, .owner = OTHER, .session = SESSION},
        {.op = COMMAND_SESSION, .incarnation = OTHER},
        {.op = COMMAND_LOCK, .ino = OTHER},
        {.op = COMMAND_AWAIT_LOCK, .ino = INO, .mode = COMMAND_LOCK_WHOLE},
        {.op = COMMAND_WRITE, .ino = INO, .session = SESSION}};
    const struct command related[] = {
        {.op = COMMAND_END_LEASE, .owner = SESSION},  {.op = COMMAND_LAPSE, .owner = SESSION},
        {.op = COMMAND_SESSION, .incarnation = NODE}, {.op = COMMAND_LOCK, .ino = INO},
        {.op = COMMAND_AWAIT_LOCK, .ino = INO},       {.op = COMMAND_RESUME_WAIT, .ino = INO}};
    for (uint64_t i = 0; i < 5; i++) {
        assert_int_equal(last_after(2 * i + 1, unrelated[i]), 2 * i);
        assert_int_equal(last_after(2 * i + 2, related[i]), 2 * i + 2);
    }
}

static void entries_that_were_not_seen_count(void **state)
{
    (void)state;
    lock_entries_note(&entries, 101, NULL); /* the first after a start */
    assert_int_equal(last(), 100);
    lock_entries_note(&entries, 102, NULL);
    assert_int_equal(last(), 100);
    lock_entries_note_unseen(&entries, 102); /* a snapshot has replaced the log */
    lock_entries_note(&entries, 103, NULL);
    assert_int_equal(last(), 102);
}

static void a_truncation_hides_nothing(void **state)
{
    (void)state;
    const struct command end = {.op = COMMAND_END_LEASE, .owner = SESSION};
    lock_entries_note(&entries, 1, NULL);
    lock_entries_note(&entries, 2, NULL);
    lock_entries_note(&entries, 3, NULL);
    assert_int_equal(last_after(2, end), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(only_its_own_lease_and_file_count, setup),
        cmocka_unit_test_setup(entries_that_were_not_seen_count, setup),
        cmocka_unit_test_setup(a_truncation_hides_nothing, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
