/* SPDX-License-Identifier: MIT */
/*
 * Changes that arrive faster than they are replayed take bounded memory, and the newest are kept.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuse/inotify/backlog.h"

enum { MANY = 100 * 1000 };

/* The inode of the change that has given way, or 0. */
static uint64_t add(struct backlog *backlog, enum store_change_kind kind, uint64_t ino)
{
    struct store_change change = {.kind = kind, .ino = ino}, dropped;
    return backlog_add(backlog, &change, &dropped) ? dropped.ino : 0;
}

static void overflow_drops_the_oldest_changes(void **state)
{
    (void)state;
    struct backlog backlog = {0};
    struct store_change change;
    for (uint64_t ino = 1; ino <= MANY; ino++) {
        assert_int_equal(add(&backlog, STORE_CHANGE_LINK, ino),
                         ino > BACKLOG_MAX ? ino - BACKLOG_MAX : 0);
        assert_in_range(backlog.capacity, backlog.count, BACKLOG_MAX);
    }
    assert_int_equal(backlog.count, BACKLOG_MAX);
    for (uint64_t ino = MANY - BACKLOG_MAX + 1; ino <= MANY; ino++) {
        assert_true(backlog_take(&backlog, &change));
        assert_int_equal(change.ino, ino);
    }
    assert_false(backlog_take(&backlog, &change));
    assert_int_equal(backlog.capacity, 0);
}

/* While it grows, its oldest may be anywhere in the ring. */
static void in_order(void **state)
{
    (void)state;
    struct backlog backlog = {0};
    struct store_change change;
    uint64_t added = 0, taken = 0;
    for (int round = 0; round < 1000; round++) {
        for (int i = 0; i < 3; i++)
            add(&backlog, STORE_CHANGE_UNLINK, ++added);
        assert_true(backlog_take(&backlog, &change));
        assert_int_equal(change.ino, ++taken);
    }
    while (backlog_take(&backlog, &change))
        assert_int_equal(change.ino, ++taken);
    assert_int_equal(taken, added);
}

static void changes_of_one_inode_are_merged(void **state)
{
    (void)state;
    struct backlog backlog = {0};
    for (uint64_t i = 0; i < MANY; i++) {
        add(&backlog, STORE_CHANGE_WRITE, 100 + i % 4);
        add(&backlog, STORE_CHANGE_ATTRIB, 100);
    }
    assert_int_equal(backlog.count, 5);
    backlog_free(&backlog);
}

/* Merging loses neither IN_MODIFY nor IN_CLOSE_WRITE, and adds no IN_CLOSE_WRITE. */
static void a_rewrite_is_merged_with_its_end(void **state)
{
    (void)state;
    const struct store_change part = {.kind = STORE_CHANGE_WRITE, .ino = 7, .partial = true};
    const struct store_change end = {.kind = STORE_CHANGE_REWRITE_END, .ino = 7};
    const struct store_change *pairs[][2] = {{&part, &part}, {&part, &end}, {&end, &part}};
    for (int i = 0; i < 3; i++) {
        struct backlog backlog = {0};
        struct store_change change;
        assert_false(backlog_add(&backlog, pairs[i][0], &change));
        assert_false(backlog_add(&backlog, pairs[i][1], &change));
        assert_true(backlog_take(&backlog, &change));
        assert_int_equal(change.kind, STORE_CHANGE_WRITE);
        assert_int_equal(change.partial, i == 0);
        assert_int_equal(backlog.count, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(overflow_drops_the_oldest_changes),
        cmocka_unit_test(in_order),
        cmocka_unit_test(changes_of_one_inode_are_merged),
        cmocka_unit_test(a_rewrite_is_merged_with_its_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
