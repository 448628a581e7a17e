/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fuse/lock/byte_ranges.h"

static uint64_t bits_of(struct range range)
{
    return (UINT64_MAX << range.first) & (UINT64_MAX >> (63 - range.last));
}

static void equals_a_bitmap(void **state)
{
    (void)state;
    struct byte_ranges set = {0};
    uint64_t expected = 0;
    unsigned seed = 45;
    for (int step = 0; step < 20000; step++) {
        uint64_t first = (uint64_t)rand_r(&seed) % 64, length = (uint64_t)rand_r(&seed) % 64;
        length = (step % 8 ? length % 4 : length) % (64 - first);
        const struct range range = {first, first + length};
        bool adds = rand_r(&seed) % 2;
        (adds ? byte_ranges_add : byte_ranges_remove)(&set, range);
        expected = adds ? expected | bits_of(range) : expected & ~bits_of(range);

        const struct range *items = (const void *)set.items.data;
        uint64_t found = 0;
        for (size_t i = 0; i < set.items.bytes / sizeof(*items); i++) {
            assert_true(i == 0 || items[i - 1].last + 1 < items[i].first);
            found |= bits_of(items[i]);
        }
        assert_int_equal(found, expected);
        assert_int_equal(byte_ranges_are_empty(&set), expected == 0);
    }
    byte_ranges_clear(&set);
}

static void reaches_the_last_byte(void **state)
{
    (void)state;
    struct byte_ranges set = {0};
    byte_ranges_add(&set, (struct range){0, INT64_MAX});
    byte_ranges_remove(&set, (struct range){0, INT64_MAX - 1});
    assert_false(byte_ranges_are_empty(&set));
    byte_ranges_remove(&set, (struct range){INT64_MAX, INT64_MAX});
    assert_true(byte_ranges_are_empty(&set));
    byte_ranges_clear(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(equals_a_bitmap),
        cmocka_unit_test(reaches_the_last_byte),
    };
    return cmocka_run_group_tests_name("ranges", tests, NULL, NULL);
}
