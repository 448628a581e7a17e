/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "store/apply/command.h"
#include "store/apply/operations.h"

static const uint32_t some_groups[] = {4, 24, 4000000000u};

static struct command example(enum command_op op)
{
    struct command c = {.op = op,
                        .time_ns = 1,
                        .session = 2,
                        .seq = 3,
                        .lowest_awaited = 1,
                        .caller = {.uid = 7, .gid = 8, .group_count = 3, .groups = some_groups}};
    c.name = "name";
    c.name_bytes = 4;
    c.new_name = "other";
    c.new_name_bytes = 5;
    c.attribute = "user.name";
    c.attribute_bytes = 9;
    c.data = "data";
    c.data_bytes = 4;
    return c;
}

static void every_op_comes_back(void **state)
{
    (void)state;
    for (enum command_op op = COMMAND_SESSION; operation_find(op); op++) {
        struct command c = example(op), back;
        uint32_t groups[COMMAND_MAX_GROUPS];
        struct buf *b = command_encode(&c);
        assert_non_null(b);
        assert_true(command_decode(&back, groups, b->data, b->bytes));
        assert_int_equal(back.op, op);
        assert_int_equal(back.caller.uid, 7);
        assert_int_equal(back.caller.group_count, 3);
        assert_memory_equal(groups, some_groups, sizeof(some_groups));
        struct buf *again = command_encode(&back);
        assert_int_equal(again->bytes, b->bytes);
        assert_memory_equal(again->data, b->data, b->bytes);
        buf_unref(again);

        /* Nothing shorter and nothing longer is a command. */
        for (uint32_t n = 0; n < b->bytes; n++)
            assert_false(command_decode(&back, groups, b->data, n));
        struct buf *longer = buf_new(b->bytes + 1);
        memcpy(longer->data, b->data, b->bytes);
        longer->data[b->bytes] = 0;
        assert_false(command_decode(&back, groups, longer->data, longer->bytes));
        buf_unref(longer);
        buf_unref(b);
    }
}

/* ---- As commit 7478b5e writes and reads them ---- */

/* Behind version and operation, the same for all: the rest of the header, and the caller. */
static const char stored_header[] =
    "a5000807060504030201181716151413121128272625242322213837363534333231e80300006400"
    "00000300040000001800000000286bee";

static const struct {
    enum command_op op;
    const char *fields;
} stored[] = {
    {COMMAND_SESSION, "c8c7c6c5c4c3c2c14847464544434241"},
    {COMMAND_CREATE,
     "58575655545352510661206e616d657877767574737271e90900003f3e3d3c3b3a00000900000073"
     "6f6d652064617461"},
    {COMMAND_MKDIR, "58575655545352510661206e616d657877767574737271e9090000"},
    {COMMAND_SYMLINK, "58575655545352510661206e616d65787776757473727109000000736f6d652064617461"},
    {COMMAND_WRITE, "78777675747372713f3e3d3c3b3a000009000000736f6d652064617461"},
    {COMMAND_SETATTR,
     "7877767574737271aa000000e9090000e9030000ea0300000f0e0d0c0b0a0000feffffffffffffff"
     "1f1e1d1c1b1a00002f2e2d2c2b2a0000"},
    {COMMAND_UNLINK, "58575655545352510661206e616d65"},
    {COMMAND_RMDIR, "58575655545352510661206e616d65"},
    {COMMAND_RENAME, "58575655545352510661206e616d65686766656463626107616e6f74686572"},
};

static struct command stored_command(enum command_op op)
{
    return (struct command){
        .op = op,
        .flags = 0xa5,
        .time_ns = 0x0102030405060708,
        .session = 0x1112131415161718,
        .seq = 0x2122232425262728,
        .lowest_awaited = 0x3132333435363738,
        .caller = {.uid = 1000, .gid = 100, .group_count = 3, .groups = some_groups},
        .incarnation = 0xc1c2c3c4c5c6c7c8,
        .boot = 0x4142434445464748,
        .parent = 0x5152535455565758,
        .name = "a name",
        .name_bytes = 6,
        .new_parent = 0x6162636465666768,
        .new_name = "another",
        .new_name_bytes = 7,
        .ino = 0x7172737475767778,
        .mode = 04751,
        .set = 0xaa,
        .uid = 1001,
        .gid = 1002,
        .size = 0x0a0b0c0d0e0f,
        .atime_ns = -2,
        .mtime_ns = 0x1a1b1c1d1e1f,
        .if_version = 0x2a2b2c2d2e2f,
        .offset = 0x3a3b3c3d3e3f,
        .data = "some data",
        .data_bytes = 9};
}

static void to_hex(const struct buf *b, char *hex)
{
    for (uint32_t i = 0; i < b->bytes; i++)
        sprintf(hex + (size_t)2 * i, "%02x", b->data[i]);
}

static void the_bytes_are_those_of_the_first_release(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(stored) / sizeof(stored[0]); i++) {
        char expected[1024], made[1024];
        struct command c = stored_command(stored[i].op), back;
        uint32_t groups[COMMAND_MAX_GROUPS];
        struct buf *b = command_encode(&c);
        assert_non_null(b);
        snprintf(expected, sizeof(expected), "01%02x%s%s", stored[i].op, stored_header,
                 stored[i].fields);
        to_hex(b, made);
        assert_string_equal(made, expected);
        assert_true(command_decode(&back, groups, b->data, b->bytes));
        struct buf *again = command_encode(&back);
        to_hex(again, made);
        assert_string_equal(made, expected);
        buf_unref(again);
        buf_unref(b);
    }
}

/* ---- What holds for all ---- */

static void sealing_and_stamping_change_the_header_only(void **state)
{
    (void)state;
    struct command c = example(COMMAND_WRITE), back;
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct buf *b = command_encode(&c);
    command_seal(b, 11, 12, 10);
    assert_true(command_stamp(b, 99));
    assert_true(command_decode(&back, groups, b->data, b->bytes));
    assert_int_equal(back.session, 11);
    assert_int_equal(back.seq, 12);
    assert_int_equal(back.lowest_awaited, 10);
    assert_int_equal(back.time_ns, 99);
    assert_memory_equal(back.data, "data", 4);
    buf_unref(b);
    b = buf_new(COMMAND_HEADER_BYTES - 1);
    assert_false(command_stamp(b, 1));
    buf_unref(b);
}

static void names_that_no_directory_can_hold_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        uint8_t bytes;
    } names[] = {{"", 0}, {".", 1}, {"..", 2}, {"a/b", 3}, {"a\0b", 3}};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct command c = example(COMMAND_MKDIR);
        c.name = names[i].name;
        c.name_bytes = names[i].bytes;
        assert_null(command_encode(&c));
    }
}

static void limits_hold(void **state)
{
    (void)state;
    static char much[COMMAND_DATA_BYTES + 1];
    struct command c = example(COMMAND_WRITE);
    c.data = much;
    c.data_bytes = COMMAND_DATA_BYTES;
    struct buf *b = command_encode(&c);
    assert_non_null(b);
    buf_unref(b);
    c.data_bytes++;
    assert_null(command_encode(&c));
    c = example(COMMAND_SYMLINK);
    memset(much, 'x', sizeof(much));
    c.data = much;
    c.data_bytes = COMMAND_TARGET_BYTES + 1;
    assert_null(command_encode(&c));
}

/* No byte may make decoding read out of bounds (the sanitizers watch) or trip an assertion. */
static void damaged_commands_are_decoded_or_refused(void **state)
{
    (void)state;
    for (enum command_op op = COMMAND_SESSION; operation_find(op); op++) {
        struct command c = example(op), back;
        uint32_t groups[COMMAND_MAX_GROUPS];
        struct buf *b = command_encode(&c);
        for (uint32_t at = 0; at < b->bytes; at++)
            for (unsigned bit = 0; bit < 8; bit++) {
                b->data[at] ^= (uint8_t)(1u << bit);
                if (command_decode(&back, groups, b->data, b->bytes))
                    assert_true(back.data_bytes <= COMMAND_DATA_BYTES);
                b->data[at] ^= (uint8_t)(1u << bit);
            }
        buf_unref(b);
    }
}

static void many_ends_come_back(void **state)
{
    (void)state;
    uint8_t room[COMMAND_MAX_ENDS * COMMAND_END_BYTES];
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c = example(COMMAND_WRITE), back;
    for (unsigned count = 1; count <= COMMAND_MAX_ENDS; count++) {
        command_add_end(&c, (struct command_end){count, count | REWRITES_EARLY}, room);
        struct buf *b = command_encode(&c);
        assert_true(command_decode(&back, groups, b->data, b->bytes));
        assert_int_equal(!!(back.flags & COMMAND_MORE_ENDS), count > 1);
        assert_int_equal(command_end_count(&back), count);
        assert_memory_equal(back.data, "data", 4);
        for (unsigned k = 0; k < count; k++) {
            assert_int_equal(command_get_end(&back, k).ino, k + 1);
            assert_int_equal(command_get_end(&back, k).claim, (k + 1) | REWRITES_EARLY);
        }
        for (uint32_t n = 0; n < b->bytes && count == 3; n++)
            assert_false(command_decode(&back, groups, b->data, n));
        buf_unref(b);
    }
}

static void an_invalid_end_is_no_command(void **state)
{
    (void)state;
    const struct command_end invalid[] = {{1, 0}, {UINT64_MAX, 1}};
    uint8_t room[COMMAND_MAX_ENDS * COMMAND_END_BYTES];
    uint32_t groups[COMMAND_MAX_GROUPS];
    for (int i = 0; i < 2; i++) {
        struct command c = example(COMMAND_WRITE), back;
        command_add_end(&c, (struct command_end){1, 1}, room);
        command_add_end(&c, invalid[i], room);
        struct buf *b = command_encode(&c);
        assert_false(command_decode(&back, groups, b->data, b->bytes));
        buf_unref(b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_op_comes_back),
        cmocka_unit_test(many_ends_come_back),
        cmocka_unit_test(an_invalid_end_is_no_command),
        cmocka_unit_test(the_bytes_are_those_of_the_first_release),
        cmocka_unit_test(sealing_and_stamping_change_the_header_only),
        cmocka_unit_test(names_that_no_directory_can_hold_are_refused),
        cmocka_unit_test(limits_hold),
        cmocka_unit_test(damaged_commands_are_decoded_or_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
