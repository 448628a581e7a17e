/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuse/file/pins.h"

static struct pins pins;

static int open_pins(void **state)
{
    (void)state;
    pins_init(&pins);
    return 0;
}

/* What is dropped takes no room. */
static int close_pins(void **state)
{
    (void)state;
    assert_int_equal(pins.bytes, 0);
    pins_close(&pins);
    return 0;
}

static struct store_attr attr_of(uint64_t ino, uint64_t version, uint64_t size_bytes)
{
    return (struct store_attr){.ino = ino, .version = version, .size_bytes = size_bytes};
}

static void reads(struct view *view, uint64_t offset, const char *want)
{
    char out[16] = "";
    size_t got;
    assert_true(pins_read(&pins, view, offset, 4, out, &got));
    out[got] = '\0';
    assert_string_equal(out, want);
}

static void a_view_goes_on_until_it_is_told_the_end(void **state)
{
    (void)state;
    struct view view = {0};
    struct store_attr attr = attr_of(2, 1, 10);
    size_t got;
    assert_false(pins_read(&pins, &view, 4, 4, NULL, &got)); /* it looks at nothing yet */
    assert_true(pins_look_at(&pins, &view, &attr, "0123456789"));
    reads(&view, 4, "4567");
    reads(&view, 8, "89");
    reads(&view, 10, "");
    assert_false(pins_read(&pins, &view, 10, 4, NULL, &got)); /* as tail -f wants it */
}

static void views_of_one_version_share_it(void **state)
{
    (void)state;
    struct view a = {0}, b = {0}, c = {0};
    struct store_attr old = attr_of(2, 1, 3), new = attr_of(2, 2, 4);
    assert_false(pins_look_at(&pins, &a, &old, NULL)); /* nobody has it */
    assert_true(pins_look_at(&pins, &a, &old, "old"));
    assert_true(pins_look_at(&pins, &b, &old, NULL));
    assert_true(pins_look_at(&pins, &c, &new, "new!"));
    assert_int_equal(pins.bytes, 7);
    pins_drop(&pins, &a);
    reads(&b, 1, "ld");
    reads(&c, 1, "ew!");
    pins_drop(&pins, &b);
    pins_drop(&pins, &c);
}

/* Without room for a copy a reader may fail, but never sees a mixture. */
static void a_version_without_a_copy_is_never_mixed(void **state)
{
    (void)state;
    enum { VIEWS = PINS_MAX_BYTES / PINS_VALUE_BYTES };
    static struct view views[VIEWS + 1];
    static char data[PINS_VALUE_BYTES];
    char out[4];
    size_t got;
    for (int i = 0; i <= VIEWS; i++) {
        struct store_attr attr = attr_of((uint64_t)i + 2, 1, sizeof(data));
        assert_int_equal(pins_look_at(&pins, &views[i], &attr, data), i < VIEWS);
    }
    assert_int_equal(pins.bytes, PINS_MAX_BYTES);
    struct store_attr same = attr_of(VIEWS + 2, 1, sizeof(data)), other = attr_of(VIEWS + 2, 2, 13);
    assert_false(pins_read(&pins, &views[VIEWS], 4, sizeof(out), out, &got));
    assert_true(pins_shows(&views[VIEWS], &same));
    assert_false(pins_shows(&views[VIEWS], &other));
    for (int i = 0; i <= VIEWS; i++)
        pins_drop(&pins, &views[i]);
    assert_true(pins_shows(&views[VIEWS], &other));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, open_pins, close_pins)
        T(a_view_goes_on_until_it_is_told_the_end),
        T(views_of_one_version_share_it),
        T(a_version_without_a_copy_is_never_mixed),
    };
    return cmocka_run_group_tests_name("pins", tests, NULL, NULL);
}
