/* SPDX-License-Identifier: MIT */
/* What a command has touched, as the events that it is told by. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fuse/inotify/foreign.h"

enum { DIR = 1, OTHER_DIR = 2, FILE_X = 10, FILE_Y = 11 };

static struct store_touched name(uint32_t op, uint64_t dir, const char *text, uint64_t ino,
                                 bool added)
{
    struct store_touched item = {
        .op = op, .dir = dir, .ino = ino, .added = added, .name_bytes = (uint8_t)strlen(text)};
    memcpy(item.name, text, item.name_bytes);
    return item;
}

static struct store_touched inode(uint32_t op, uint64_t ino, bool data)
{
    return (struct store_touched){.op = op, .ino = ino, .data = data, .attr = {.ino = ino}};
}

/* The next one that is told of. */
static struct foreign next(const struct store_touched *items, uint32_t count, uint32_t *at)
{
    struct foreign change = {0};
    while (*at < count && change.kind == FOREIGN_NONE)
        change = foreign_change(items, count, at);
    return change;
}

static void assert_place(const struct foreign_place *place, uint64_t dir, const char *text)
{
    assert_int_equal(place->dir, dir);
    assert_string_equal(place->name, text);
}

static void names_and_inodes(void **state)
{
    (void)state;
    uint32_t at = 0;
    const struct store_touched items[] = {
        name(0, DIR, "own", FILE_X, true),
        inode(0, FILE_X, true),
        name(COMMAND_CREATE, DIR, "new", FILE_Y, true),
        inode(COMMAND_CREATE, DIR, false),
        inode(COMMAND_CREATE, FILE_X, true),
        inode(COMMAND_SETATTR, FILE_X, false),
        name(COMMAND_RMDIR, DIR, "gone", FILE_Y, false),
        inode(COMMAND_RMDIR, DIR, false),
    };
    const uint32_t count = sizeof(items) / sizeof(items[0]);
    struct foreign change = next(items, count, &at);
    assert_int_equal(change.kind, FOREIGN_MADE);
    assert_place(&change.at, DIR, "new");
    change = next(items, count, &at);
    assert_int_equal(change.kind, FOREIGN_WRITTEN);
    assert_int_equal(change.ino, FILE_X);
    assert_int_equal(next(items, count, &at).kind, FOREIGN_TOUCHED);
    change = next(items, count, &at);
    assert_int_equal(change.kind, FOREIGN_REMOVED);
    assert_true(change.directory);
    assert_int_equal(next(items, count, &at).kind, FOREIGN_NONE);
}

/* What was moved away from a name before is not replaced by what comes there. */
static void moves(void **state)
{
    (void)state;
    uint32_t at = 0;
    const struct store_touched items[] = {
        name(COMMAND_RENAME, DIR, "a", FILE_X, false),
        name(COMMAND_RENAME, OTHER_DIR, "b", FILE_X, true),
        inode(COMMAND_RENAME, DIR, false),
        name(COMMAND_RENAME, DIR, "c", FILE_Y, false),
        name(COMMAND_RENAME, DIR, "a", FILE_Y, true),
        name(COMMAND_RENAME, OTHER_DIR, "b", FILE_X, false),
        inode(COMMAND_RENAME, FILE_X, true),
        name(COMMAND_RENAME, DIR, "a", FILE_Y, false),
        name(COMMAND_RENAME, OTHER_DIR, "b", FILE_Y, true),
    };
    const uint32_t count = sizeof(items) / sizeof(items[0]);
    struct foreign change = next(items, count, &at);
    assert_int_equal(change.kind, FOREIGN_MOVED);
    assert_place(&change.at, DIR, "a");
    assert_place(&change.to, OTHER_DIR, "b");
    change = next(items, count, &at);
    assert_place(&change.to, DIR, "a");
    assert_int_equal(change.replaced, 0);
    change = next(items, count, &at);
    assert_int_equal(change.kind, FOREIGN_MOVED);
    assert_int_equal(change.replaced, FILE_X);
    assert_int_equal(next(items, count, &at).kind, FOREIGN_NONE);
}

static void an_exchange(void **state)
{
    (void)state;
    uint32_t at = 0;
    const struct store_touched items[] = {
        name(COMMAND_RENAME, DIR, "x", FILE_X, false),
        name(COMMAND_RENAME, DIR, "y", FILE_Y, false),
        name(COMMAND_RENAME, DIR, "x", FILE_Y, true),
        name(COMMAND_RENAME, DIR, "y", FILE_X, true),
    };
    struct foreign change = next(items, 4, &at);
    assert_int_equal(change.kind, FOREIGN_SWAPPED);
    assert_int_equal(change.ino, FILE_Y);
    assert_place(&change.at, DIR, "y");
    assert_place(&change.to, DIR, "x");
    assert_int_equal(next(items, 4, &at).kind, FOREIGN_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_and_inodes),
        cmocka_unit_test(moves),
        cmocka_unit_test(an_exchange),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
