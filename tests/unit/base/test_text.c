/* SPDX-License-Identifier: MIT */
/* Text of any length arrives whole in an array, and only whole words are found in lists. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"

static void append_takes_any_length(void **state)
{
    (void)state;
    for (int width = 1; width < 1000; width++) {
        struct array text = {0};
        text_append(&text, "<");
        text_append(&text, "%*d", width, 7);
        assert_int_equal(text.bytes, 1 + width);
        assert_int_equal(text.data[0], '<');
        assert_string_equal(text.data + width, "7");
        array_free(&text);
    }
}

static void read_stops_at_the_limit_the_end_or_an_error(void **state)
{
    (void)state;
    enum { BYTES = 200000 };
    struct array text = {0};
    int fd = memfd_create("text", 0);
    assert_int_equal(pwrite(fd, "abc", 3, BYTES), 3);
    assert_int_equal(text_read(&text, fd, BYTES + 1), 0);
    assert_string_equal(text.data + BYTES, "a");
    assert_int_equal(text_read(&text, fd, SIZE_MAX), 0);
    close(fd);
    assert_int_equal(text_read(&text, -1, SIZE_MAX), -EBADF);
    assert_int_equal(text.bytes, BYTES + 3);
    assert_string_equal(text.data + BYTES, "abc");
    array_free(&text);
}

static void only_whole_words_are_listed(void **state)
{
    (void)state;
    assert_true(text_is_listed("GET", "GET, HEAD", ", "));
    assert_true(text_is_listed("HEAD", "GET, HEAD", ", "));
    assert_true(text_is_listed("ro", ",a,,ro,", ","));
    assert_false(text_is_listed("ro", "root,zero,r", ","));
    assert_false(text_is_listed("ro", "", ","));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(append_takes_any_length),
        cmocka_unit_test(read_stops_at_the_limit_the_end_or_an_error),
        cmocka_unit_test(only_whole_words_are_listed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
