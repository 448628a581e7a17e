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

/* A dropped version uses no memory. */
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

/* A first read of 4 bytes, by the process 1. */
static bool look_at(struct view *view, const struct store_attr *attr, const void *data)
{
    return pins_look_at(&pins, view, (struct process){.thread = 1, .id = 1}, attr, 4, data);
}

static void reads(struct view *view, uint64_t offset, const char *want)
{
    char out[16] = "";
    size_t got;
    assert_true(pins_read(&pins, view, offset, 4, out, &got));
    out[got] = '\0';
    assert_string_equal(out, want);
}

static void a_view_lasts_until_end_of_file(void **state)
{
    (void)state;
    struct view view = {0};
    struct store_attr attr = attr_of(2, 1, 10);
    size_t got;
    assert_false(pins_read(&pins, &view, 4, 4, NULL, &got)); /* it looks at nothing yet */
    assert_true(look_at(&view, &attr, "0123456789"));
    reads(&view, 4, "4567");
    reads(&view, 8, "89");
    reads(&view, 10, "");
    assert_false(pins_read(&pins, &view, 10, 4, NULL, &got)); /* as tail -f wants it */
}

static void a_view_serves_only_reads_that_continue(void **state)
{
    (void)state;
    struct view view = {0};
    struct store_attr attr = attr_of(2, 1, 16);
    const uint64_t others[] = {0, 1, 2, 7, 16}; /* after a read of [2, 6) */
    size_t got;
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        assert_true(look_at(&view, &attr, "0123456789abcdef"));
        reads(&view, 2, "2345");
        assert_false(pins_read(&pins, &view, others[i], 4, NULL, &got));
        assert_false(pins_read(&pins, &view, 6, 4, NULL, &got)); /* it is gone for good */
    }
}

static void a_lock_drops_the_views_of_its_process(void **state)
{
    (void)state;
    struct view own = {0}, other = {0};
    struct store_attr attr = attr_of(2, 1, 8);
    look_at(&own, &attr, "01234567");
    pins_look_at(&pins, &other, (struct process){.thread = 3, .id = 3}, &attr, 4, NULL);
    pins_drop_all_of(&pins, (struct process){.thread = 2, .id = 1});
    assert_false(own.active);
    reads(&other, 4, "4567");
    pins_drop(&pins, &other);
}

static void a_lock_finds_views_without_a_process_id(void **state)
{
    (void)state;
    const struct process readers_and_lockers[][2] = {
        {{.thread = 2, .id = 1}, {.thread = 2, .id = -1}},
        {{.thread = 2, .id = -1}, {.thread = 2, .id = 1}},
        {{.files = 77}, {.files = 77}},
    };
    struct store_attr attr = attr_of(2, 1, 8);
    for (size_t i = 0; i < sizeof(readers_and_lockers) / sizeof(readers_and_lockers[0]); i++) {
        struct view own = {0}, other = {0};
        pins_look_at(&pins, &own, readers_and_lockers[i][0], &attr, 4, NULL);
        pins_look_at(&pins, &other, (struct process){.files = 2}, &attr, 4, NULL);
        pins_drop_all_of(&pins, readers_and_lockers[i][1]);
        assert_false(own.active);
        assert_true(other.active);
        pins_drop(&pins, &other);
    }
}

static void views_of_one_version_share_it(void **state)
{
    (void)state;
    struct view a = {0}, b = {0}, c = {0};
    struct store_attr old = attr_of(2, 1, 3), new = attr_of(2, 2, 4);
    assert_false(look_at(&a, &old, NULL)); /* no other view pins this version */
    assert_true(look_at(&a, &old, "old"));
    assert_true(look_at(&b, &old, NULL));
    assert_true(look_at(&c, &new, "new!"));
    assert_int_equal(pins.bytes, 7);
    pins_drop(&pins, &a);
    reads(&b, 1, "ld");
    reads(&c, 1, "ew!");
    pins_drop(&pins, &b);
    pins_drop(&pins, &c);
}

/* Without memory for a copy a reader may fail, but never sees a mixture. */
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
        assert_int_equal(look_at(&views[i], &attr, data), i < VIEWS);
    }
    assert_int_equal(pins.bytes, PINS_MAX_BYTES);
    assert_false(pins_read(&pins, &views[VIEWS], 4, sizeof(out), out, &got));
    assert_int_equal(views[VIEWS].version, 1); /* which the store's answer must have */
    assert_false(pins_read(&pins, &views[VIEWS], 4, sizeof(out), out, &got));
    assert_int_equal(views[VIEWS].version, 1); /* also after a read that has failed */
    pins_confirm_read(&pins, &views[VIEWS], 1, 4);
    assert_false(pins_read(&pins, &views[VIEWS], 4, sizeof(out), out, &got));
    assert_int_equal(views[VIEWS].version, 0);
    for (int i = 0; i <= VIEWS; i++)
        pins_drop(&pins, &views[i]);
    assert_int_equal(views[VIEWS].version, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, open_pins, close_pins)
        T(a_view_lasts_until_end_of_file),          T(a_view_serves_only_reads_that_continue),
        T(a_lock_drops_the_views_of_its_process),   T(views_of_one_version_share_it),
        T(a_version_without_a_copy_is_never_mixed), T(a_lock_finds_views_without_a_process_id),
    };
    return cmocka_run_group_tests_name("pins", tests, NULL, NULL);
}
