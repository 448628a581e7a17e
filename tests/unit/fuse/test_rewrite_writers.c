/* SPDX-License-Identifier: MIT */
/* Rewrites of one file: they take turns, and do not mix. */
#include "rewrite_fixture.h"

#include <errno.h>

#include "fuse/continuity/suspension.h"
#include "fuse/mount_state.h"

static void rewriters_of_one_node_take_turns_in_order(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writers[3];
    for (unsigned i = 0; i < 3; i++) {
        writers[i] = start(s);
        solo_say(writers[i], "(f := open('f', O_WRONLY | O_TRUNC)) > 0");
        if (i == 0)
            solo_hear(writers[0]);
        await(s, count_parked, i);
    }
    for (unsigned i = 0; i < 3; i++) {
        if (i > 0)
            assert_string_equal(solo_hear(writers[i]), "True");
        assert_string_equal(ask(writers[i], i < 2 ? "write(f, b'long')" : "write(f, b'end ')"),
                            "4");
        await(s, count_parked, 2 - i);
        end(writers[i]);
    }
    expect_at_rest(s, "end ");
}

static void rewriters_wait_for_another_node_and_are_not_overtaken(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *rewrites[] = {"write(f := open('f', O_WRONLY | O_TRUNC), b'mine')",
                              "write(f := open('f', O_RDWR | O_TRUNC), b'mine')",
                              "ftruncate(f := open('f', O_WRONLY), 0) or write(f, b'mine')"};
    struct solo_child *writer = start(s);
    for (size_t i = 0; i < sizeof(rewrites) / sizeof(rewrites[0]); i++) {
        assert_int_equal(begin_elsewhere(s, "their "), 0);
        solo_say(writer, rewrites[i]);
        await(s, count_parked, 1);
        append_elsewhere(s, "value");
        assert_string_equal(solo_value(s, "f"), "their value");
        assert_int_equal(begin_elsewhere(s, "again"), REWRITES_QUEUED);
        assert_string_equal(solo_hear(writer), "4");
        end_elsewhere(s);
        ask(writer, "close(f)");
        expect_at_rest(s, "mine");
    }
    end(writer);
}

static void a_creation_that_finds_a_rewrite_waits_in_its_write(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *creations[] = {"write(f := open('f', O_WRONLY | O_CREAT | O_TRUNC), b'mine')",
                               "write(f := open('f', O_RDWR | O_CREAT | O_TRUNC), b'mine')"};
    struct solo_child *writer = start(s);
    for (int i = 0; i < 2; i++) {
        solo_unlink_elsewhere(s, "f");
        solo_hold(s, true);
        solo_say(writer, creations[i]);
        solo_await_waiting(s, 1);
        solo_create_elsewhere(s, "f", "");
        assert_int_equal(begin_elsewhere(s, "their value"), 0);
        solo_forget(s);
        solo_hold(s, false);
        solo_await_count(s, 2);
        assert_int_equal(solo_bash(s, "mkdir d; rmdir d"), 0); /* the directory is not locked */
        assert_string_equal(solo_value(s, "f"), "their value");
        end_elsewhere(s);
        assert_string_equal(solo_hear(writer), "4");
        ask(writer, "close(f)");
        expect_at_rest(s, "mine");
    }
    end(writer);
}

/* Runs on the loop, which therefore gets the creation's result only afterwards. */
static void apply_and_remove(struct solo *s)
{
    solo_forget(s);
    solo_hold(s, false);
    solo_await_count(s, 1);
    if (attr_of(s).rewriting)
        end_elsewhere(s);
    solo_unlink_elsewhere(s, "f");
}

/* `echo v > f; rm f` on several nodes. */
static void a_creation_finds_a_file_that_is_removed_at_once(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *creations[] = {"write(f := open('f', O_WRONLY | O_CREAT | O_TRUNC), b'mine')",
                               "write(f := open('f', O_WRONLY | O_CREAT | O_APPEND), b'mine')"};
    struct solo_child *writer = start(s);
    solo_unlink_elsewhere(s, "f");
    for (int i = 0; i < 2; i++) {
        solo_hold(s, true);
        solo_say(writer, creations[i]);
        solo_await_waiting(s, 1);
        solo_create_elsewhere(s, "f", "");
        if (i == 0)
            assert_int_equal(begin_elsewhere(s, "their value"), 0);
        solo_on_loop(s, apply_and_remove);
        assert_string_equal(solo_hear(writer), "4");
        assert_string_equal(ask(writer, "write(f, b'!'), fstat(f).st_nlink, close(f)"),
                            "(1, 0, None)");
        assert_string_equal(solo_value(s, "f"), "?");
        await(s, count_running, 0);
    }
    end(writer);
}

static void rewrites_that_cannot_wait_do_not_mix(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *a = start(s), *b = start(s), *reader = start(s);
    ask(a, "ftruncate(f := open('f', O_WRONLY), 0), write(f, b'a1 ')");
    ask(b, "ftruncate(f := open('f', O_WRONLY), 0)");
    solo_say(reader, "cat()");
    await(s, count_parked, 1);
    ask(a, "write(f, b'a2 ')");
    ask(b, "write(f, b'b')");
    assert_string_equal(solo_value(s, "f"), "b");
    ask(a, "write(f, b'a3'), close(f)");
    assert_string_equal(solo_hear(reader), "a1 a2 a3");
    ask(b, "write(f, b'B'), close(f)");
    expect_at_rest(s, "bB");
    ask(a, "ftruncate(f := open('f', O_WRONLY), 0)"); /* both before either writes */
    ask(b, "ftruncate(f := open('f', O_WRONLY), 0)");
    ask(a, "write(f, b'a long value'), close(f)");
    ask(b, "write(f, b'short'), close(f)");
    expect_at_rest(s, "short");
    end(a);
    end(b);
    end(reader);
}

/* truncate(1) is a rewrite with the empty value. truncate(2) is a plain change, and is not undone.
 */
static void a_truncation_without_a_write(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s), *other = start(s);
    ask(writer, "write(f := open('f', O_RDWR | O_TRUNC), b'log')");
    ask(other, "ftruncate(f := open('f', O_WRONLY), 0), close(f)");
    ask(writer, "write(f, b'!'), close(f)");
    expect_at_rest(s, "log!");
    ask(writer, "write(f := open('f', O_RDWR | O_TRUNC), b'log')");
    ask(other, "ftruncate(f := open('f', O_WRONLY), 0), close(f)");
    ask(writer, "close(f)");
    expect_at_rest(s, "");
    ask(writer, "write(f := open('f', O_RDWR | O_TRUNC), b'log')");
    ask(other, "truncate('f', 0)");
    assert_string_equal(ask(writer, "write(f, b'!'), pread(f, 9, 0)"), "(1, b'\\x00\\x00\\x00!')");
    end(writer);
    end(other);
}

static void a_second_descriptor_leaves_the_claim_to_the_first(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s), *reader = start(s);
    const char *seconds[] = {"close(open('f', O_RDWR | O_TRUNC))",
                             "ftruncate(g := open('f', O_WRONLY), 0), close(g)",
                             "write(g := open('f', O_WRONLY | O_TRUNC), b'x'), close(g)"};
    for (size_t i = 0; i < sizeof(seconds) / sizeof(seconds[0]); i++) {
        ask(writer, "write(f := open('f', O_RDWR | O_TRUNC), b'aaaa')");
        ask(writer, seconds[i]);
        ask(writer, "pwrite(f, b'AAAA', 0)");
        solo_say(reader, "cat()");
        await(s, count_parked, 1);
        ask(writer, "pwrite(f, b'BBBB', 4), close(f)");
        assert_string_equal(solo_hear(reader), "AAAABBBB");
        expect_at_rest(s, "AAAABBBB");
    }
    end(writer);
    end(reader);
}

static void begin_stop(struct solo *s)
{
    struct mount *m = s->fs;
    m->intake.is_stopping = true;
}

static void count_left(struct solo *s)
{
    const struct mount *m = s->fs;
    struct handover_request record;
    counted = 0;
    handover_for_each (cursor, &m->suspension->held_back, HANDOVER_REQUEST, record)
        counted++;
}

static void serve_as_successor(struct solo *s)
{
    struct mount *m = s->fs;
    struct handover left = m->suspension->held_back;
    m->suspension->held_back = (struct handover){0};
    m->intake.is_stopping = false;
    suspension_restore(m, &left);
    handover_free(&left);
}

/* The commit has failed, but the program was never told. */
static void a_close_that_a_stop_leaves_still_empties_the_file(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    assert_string_equal(ask(writer, "(fd := open('f', O_WRONLY | O_TRUNC)) > 0"), "True");
    solo_on_loop(s, begin_stop);
    solo_fail_changes(s, -EROFS);
    solo_say(writer, "close(fd)");
    await(s, count_left, 1);
    solo_fail_changes(s, 0);
    solo_on_loop(s, serve_as_successor);
    assert_string_equal(solo_hear(writer), "None");
    end(writer);
    assert_string_equal(solo_value(s, "f"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(rewriters_of_one_node_take_turns_in_order),
        ON_A_MOUNT(rewriters_wait_for_another_node_and_are_not_overtaken),
        ON_A_MOUNT(a_creation_that_finds_a_rewrite_waits_in_its_write),
        ON_A_MOUNT(a_creation_finds_a_file_that_is_removed_at_once),
        ON_A_MOUNT(rewrites_that_cannot_wait_do_not_mix),
        ON_A_MOUNT(a_truncation_without_a_write),
        ON_A_MOUNT(a_second_descriptor_leaves_the_claim_to_the_first),
        ON_A_MOUNT(a_close_that_a_stop_leaves_still_empties_the_file),
    };
    return cmocka_run_group_tests_name("rewrite_writers", tests, NULL, NULL);
}
