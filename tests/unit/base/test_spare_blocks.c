/* SPDX-License-Identifier: MIT */
/* test_spare_blocks.c - freed large blocks are reused, within bounds of size and age. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "base/spare_blocks.h"

enum { MIB = 1024 * 1024, FREED = 40 };

#ifdef __SANITIZE_ADDRESS__
enum { KEEPS = 0 };
#else
enum { KEEPS = 1 };
#endif

/* Also empties the list of that size. */
static int count_spare(size_t bytes)
{
    int count = 0;
    for (void *p; (p = spare_blocks_take(bytes)); count++)
        free(p);
    return count;
}

static void nothing_is_kept_in_a_process_that_would_never_return_it(void **state)
{
    (void)state;
    memory_free(memory_alloc(MIB));
    assert_int_equal(count_spare(MIB), 0);
}

static void a_block_is_kept_until_the_second_tick(void **state)
{
    (void)state;
    spare_blocks_age();
    for (int ticks = 0; ticks <= 2; ticks++) {
        memory_free(memory_alloc(MIB));
        for (int i = 0; i < ticks; i++)
            spare_blocks_age();
        assert_int_equal(count_spare(MIB), KEEPS && ticks < 2);
    }
}

static void at_most_16_mib_are_kept_and_only_for_similar_sizes(void **state)
{
    void *blocks[FREED];
    (void)state;
    spare_blocks_age();
    for (int i = 0; i < FREED; i++)
        blocks[i] = memory_alloc(MIB - MIB / 32);
    for (int i = 0; i < FREED; i++)
        memory_free(blocks[i]);
    assert_int_equal(count_spare(MIB / 2) + count_spare(MIB), 0);
    assert_int_equal(count_spare(MIB - MIB / 16), KEEPS * 16);
}

static void a_block_keeps_its_content_when_it_grows_and_shrinks(void **state)
{
    (void)state;
    spare_blocks_age();
    memory_free(memset(memory_alloc(MIB), 'x', MIB));
    char *text = memory_realloc(memory_strdup("content"), MIB);
    assert_string_equal(text, "content");
    assert_int_equal(count_spare(MIB), 0);
    text = memory_realloc(text, sizeof("content"));
    assert_string_equal(text, "content");
    assert_int_equal(count_spare(MIB), KEEPS);
    memory_free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_kept_in_a_process_that_would_never_return_it),
        cmocka_unit_test(a_block_is_kept_until_the_second_tick),
        cmocka_unit_test(at_most_16_mib_are_kept_and_only_for_similar_sizes),
        cmocka_unit_test(a_block_keeps_its_content_when_it_grows_and_shrinks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
