/* SPDX-License-Identifier: MIT */
/* Which reads wait for a rewrite, and what they get. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>

#include "fuse/file/layer.h"
#include "fuse/request/request.h"
#include "rewrite_fixture.h"

static void readers_get_the_value_as_of_the_end(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *reader = start(s), *opener = start(s);
    ask(reader, "(f := open('f', O_RDONLY))");
    assert_int_equal(begin_elsewhere(s, "one "), 0);
    solo_say(reader, "read(f, 5)");
    solo_say(opener, "open('f', O_RDWR) > 0");
    await(s, count_parked, 2);
    append_elsewhere(s, "two");
    assert_int_equal(begin_elsewhere(s, "next"), 0);
    assert_string_equal(solo_hear(reader), "one t");
    assert_string_equal(ask(reader, "read(f, 100)"), "wo");
    assert_string_equal(solo_hear(opener), "True");
    end(reader);
    end(opener);
}

static void only_reads_of_the_value_wait(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *child = start(s);
    ask(child, "(f := open('f', O_RDONLY))");
    assert_int_equal(begin_elsewhere(s, "one"), 0);
    assert_string_equal(ask(child, "stat('f').st_size, 'f' in listdir()"), "(3, True)");
    assert_string_equal(ask(child, "write(open('f', O_WRONLY | O_APPEND), b'+')"), "1");
    assert_string_equal(ask(child, "write(open('f', O_WRONLY), b'O')"), "1");
    assert_string_equal(ask(child, "pread(f, 9, 1)"), "ne+");
    assert_string_equal(ask(child, "read(open('.raft/local/f', O_RDONLY), 9)"), "One+");
    assert_string_equal(ask(child, "rename('f', 'g'), unlink('g')"), "(None, None)");
    end(child);
}

static void a_file_without_a_name_is_rewritten_whole_too(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *reader = start(s), *writer = start(s);
    ask(reader, "(g := open('f', O_RDONLY))");
    ask(writer, "(p := open('f', O_PATH)), write(f := open('f', O_WRONLY | O_TRUNC), b'one ')");
    solo_unlink_elsewhere(s, "f");
    for (int orphan = 0; orphan < 2; orphan++) {
        if (orphan)
            ask(writer, "write(f := open(f'/proc/self/fd/{p}', O_WRONLY | O_TRUNC), b'two ')");
        solo_say(reader, "pread(g, 99, 0)");
        await(s, count_parked, 1);
        ask(writer, "write(f, b'more'), close(f)");
        assert_string_equal(solo_hear(reader), orphan ? "two more" : "one more");
    }
    end(reader);
    end(writer);
}

static void waiting_ends_with_the_quorum_and_with_the_caller(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *calls[] = {"open('f', O_RDONLY)", "write(open('f', O_WRONLY | O_TRUNC), b'x')"};
    assert_int_equal(begin_elsewhere(s, "part"), 0);
    for (int i = 0; i < 2; i++) {
        struct solo_child *child = start(s);
        solo_say(child, calls[i]);
        await(s, count_parked, 1);
        kill(solo_pid(child), SIGKILL);
        assert_int_equal(solo_wait(child), 128 + SIGKILL);
        await(s, count_running, 0);
    }
    struct solo_child *reader = start(s), *writer = start(s);
    solo_say(reader, calls[0]);
    solo_say(writer, calls[1]);
    await(s, count_parked, 2);
    solo_fail_barriers(s, -ETIMEDOUT);
    solo_fail_changes(s, -EROFS);
    assert_string_equal(solo_hear(reader), "Connection timed out");
    assert_string_equal(solo_hear(writer), "Read-only file system");
    end(reader);
    end(writer);
    solo_fail_changes(s, 0); /* the end of the writer's claim is retried */
    solo_be_leaderless(s, false);
    await(s, count_running, 0);
    assert_string_equal(solo_value(s, "f"), "part");
}

/* Writes one byte to `f` by AIO, and does not wait for it. */
static void submit_byte(struct solo_child *child, char byte, int offset)
{
    char line[512];
    ask(child,
        "(c := __import__('ctypes')), (call := c.CDLL(None).syscall), (queue := c.c_long())");
    snprintf(line, sizeof(line),
             "(data := c.c_char(b'%c')), "
             "(io := c.create_string_buffer(__import__('struct').pack("
             "'16xHhIQQq16x', 1, 0, f, c.addressof(data), 1, %d)))",
             byte, offset);
    ask(child, line);
    snprintf(line, sizeof(line),
             "call(%d, 1, c.byref(queue)), call(%d, queue, 1, c.byref(c.pointer(io)))",
             SYS_io_setup, SYS_io_submit);
    assert_string_equal(ask(child, line), "(0, 1)");
}

static void count_handles(struct solo *s)
{
    counted = s->fs->files->handle_ids.count;
}

static void the_mark_outlasts_a_write_that_was_displaced_in_flight(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *first = start(s), *second = start(s), *reader = start(s);
    ask(first, "(f := open('f', O_WRONLY | O_DIRECT)), ftruncate(f, 0), write(f, b'aaaa')");
    ask(second, "(f := open('f', O_WRONLY | O_DIRECT)), ftruncate(f, 0), write(f, b'bbbbbbbbbb')");
    solo_hold(s, true);
    submit_byte(first, 'A', 4); /* restores its value */
    solo_await_waiting(s, 1);
    submit_byte(second, 'B', 8); /* will land on that value */
    solo_await_waiting(s, 2);
    solo_let_apply(s, 1);
    end(first);
    await(s, count_handles, 1);
    solo_say(reader, "cat()");
    await(s, count_parked, 1);
    solo_hold(s, false);
    end(second);
    assert_string_equal(solo_hear(reader), "bbbbbbbbBb");
    end(reader);
    expect_at_rest(s, "bbbbbbbbBb");
}

static void shorten_timeout(struct solo *s)
{
    ((struct backend *)s->fs->backend)->timeout_ms = 1;
}

/* Barriers pass and commands are applied, but the other node's rewrite never ends. */
static void waiting_ends_with_its_own_deadline(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *calls[] = {"open('f', O_RDONLY)", "write(open('f', O_WRONLY | O_TRUNC), b'x')",
                           "open('f', O_RDWR | O_TRUNC)",
                           "write(open('.raft/txn', O_WRONLY), b'get f\\ncommit')"};
    struct solo_child *children[4];
    assert_int_equal(begin_elsewhere(s, "part"), 0);
    for (unsigned i = 0; i < 4; i++) {
        solo_say(children[i] = start(s), calls[i]);
        await(s, count_parked, i + 1);
    }
    solo_on_loop(s, shorten_timeout);
    for (unsigned i = 0; i < 4; i++) {
        assert_string_equal(solo_hear(children[i]), "Connection timed out");
        end(children[i]);
    }
    assert_string_equal(solo_value(s, "f"), "part");
}

static void local_readers_wait_only_while_there_is_a_leader_and_not_for_ever(void **state)
{
    NEEDS_MOUNT(s);
    solo_unmount(s);
    s->cache_names = true;
    solo_mount(s, "");
    prepare(s);
    struct solo_child *reader = start(s);
    assert_int_equal(begin_elsewhere(s, "one "), 0);
    assert_string_equal(ask(reader, "cat()"), "one ");
    solo_be_leaderless(s, false);
    solo_say(reader, "cat()");
    await(s, count_parked, 1);
    append_elsewhere(s, "two");
    end_elsewhere(s);
    assert_string_equal(solo_hear(reader), "one two");
    assert_int_equal(begin_elsewhere(s, "endless"), 0);
    assert_string_equal(ask(reader, "cat()"), "endless");
    end(reader);
}

static void every_kind_of_rewrite_keeps_readers_waiting(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *openings[] = {"(f := open('f', O_WRONLY | O_TRUNC))",
                              "(f := open('f', O_RDWR | O_TRUNC))",
                              "ftruncate(f := open('f', O_WRONLY), 0)",
                              "unlink('f'), (f := open('f', O_WRONLY | O_CREAT | O_EXCL))",
                              "unlink('f'), (f := open('f', O_WRONLY | O_CREAT | O_TRUNC))"};
    struct solo_child *writer = start(s), *reader = start(s);
    for (size_t i = 0; i < sizeof(openings) / sizeof(openings[0]); i++) {
        ask(writer, openings[i]);
        assert_string_equal(ask(writer, "write(f, b'one ')"), "4");
        solo_say(reader, "cat()");
        await(s, count_parked, 1);
        ask(writer, "write(f, b'two'), close(f)");
        assert_string_equal(solo_hear(reader), "one two");
        expect_at_rest(s, "one two");
    }
    end(writer);
    end(reader);
}

static void a_holder_sees_its_own_rewrite(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    assert_int_equal(solo_bash(s, "{ cat f; printf a >&3; cat f; printf b$(<f) >&3; } 3> f"), 0);
    assert_string_equal(s->out, "a");
    expect_at_rest(s, "aba");
}

static void the_openers_other_threads_see_no_empty_value(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    solo_hold(s, true); /* so the truncation cannot be committed, and a read must not need that */
    struct solo_child *child =
        solo_start(s, "python3",
                   "import os, threading\n"
                   "f = os.open('f', os.O_WRONLY | os.O_TRUNC)\n"
                   "threading.Thread(target=lambda: print(open('f').read(), flush=True)).start()\n"
                   "input()\n");
    assert_string_equal(solo_hear(child), "old");
    solo_hold(s, false);
    solo_say(child, "");
    end(child);
}

static void a_copy_within_the_mount_is_a_whole_value(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *child = start(s);
    ask(child, "(f := open('f', O_RDONLY)), (g := open('g', O_WRONLY | O_CREAT))");
    assert_int_equal(begin_elsewhere(s, "a part"), 0);
    solo_say(child, "copy_file_range(f, g, 1 << 30)");
    await(s, count_parked, 1);
    append_elsewhere(s, " and the rest");
    end_elsewhere(s);
    assert_string_equal(solo_hear(child), "Invalid argument"); /* the kernel knew of 3 bytes */
    assert_string_equal(ask(child, "fstat(f).st_size, copy_file_range(f, g, 6)"), "(19, 6)");
    solo_write_elsewhere(s, "f", "A VALUE THAT IS LONGER THAN THAT");
    assert_string_equal(ask(child, "fstat(f).st_size, copy_file_range(f, g, 99)"), "(32, 13)");
    assert_string_equal(ask(child, "copy_file_range(f, g, 99)"), "0");
    assert_string_equal(solo_value(s, "g"), "a part and the rest");
    end(child);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(readers_get_the_value_as_of_the_end),
        ON_A_MOUNT(only_reads_of_the_value_wait),
        ON_A_MOUNT(a_file_without_a_name_is_rewritten_whole_too),
        ON_A_MOUNT(waiting_ends_with_the_quorum_and_with_the_caller),
        ON_A_MOUNT(the_mark_outlasts_a_write_that_was_displaced_in_flight),
        WITH_REAL_DEADLINES(waiting_ends_with_its_own_deadline),
        WITH_REAL_DEADLINES(local_readers_wait_only_while_there_is_a_leader_and_not_for_ever),
        ON_A_MOUNT(every_kind_of_rewrite_keeps_readers_waiting),
        ON_A_MOUNT(a_holder_sees_its_own_rewrite),
        ON_A_MOUNT(the_openers_other_threads_see_no_empty_value),
        ON_A_MOUNT(a_copy_within_the_mount_is_a_whole_value),
    };
    return cmocka_run_group_tests_name("rewrite_readers", tests, NULL, NULL);
}
