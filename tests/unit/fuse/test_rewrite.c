/* SPDX-License-Identifier: MIT */
/*
 * Rewrites: which request waits, step by step. No rewrite ends by time unless a test lets it, so a
 * request that waits when it should not never returns.
 */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>

#include <cmocka.h>

#include "base/level.h"
#include "fuse/request/request.h"
#include "solo.h"

/* Evaluates each line that it is told, and prints the value or the error. */
static const char interpreter[] =
    "import fcntl, os, subprocess, sys\n"
    "from os import *\n"
    "def cat(): return subprocess.run(['cat', 'f'], capture_output=True, text=True,\n"
    "                                 close_fds=False).stdout\n"
    "for line in sys.stdin:\n"
    "    try: value = eval(line)\n"
    "    except OSError as e: value = e.strerror\n"
    "    print(value.decode() if isinstance(value, bytes) else value, flush=True)\n";

static uint64_t counted;

static const char *ask(struct solo_child *child, const char *line)
{
    solo_say(child, line);
    return solo_hear(child);
}

static struct solo_child *start(struct solo *s)
{
    return solo_start(s, "python3", interpreter);
}

static void end(struct solo_child *child)
{
    assert_int_equal(solo_wait(child), 0);
}

/* ---- The mount's insides ---- */

static void keep_writers_busy(struct solo *s)
{
    struct mount *m = s->fs;
    for (int i = 0; i < MOUNT_ACTIVITY_SLOTS; i++)
        m->activity[i].outstanding++;
}

static void let_writers_idle(struct solo *s)
{
    struct mount *m = s->fs;
    for (int i = 0; i < MOUNT_ACTIVITY_SLOTS; i++)
        m->activity[i].outstanding--;
}

static void count_parked(struct solo *s)
{
    struct mount *m = s->fs;
    counted = 0;
    list_for_each_entry (struct request, r, &m->watchdog.live, in_watchdog)
        counted += r->wait == REQUEST_PARKED;
}

static void count_timeouts(struct solo *s)
{
    struct mount *m = s->fs;
    counted = m->op_stats.rewrite_timeouts;
}

static void count_running(struct solo *s)
{
    struct mount *m = s->fs;
    counted = m->running + m->inodes.count;
}

static void await(struct solo *s, void (*count)(struct solo *s), uint64_t want)
{
    for (solo_on_loop(s, count); counted != want; solo_on_loop(s, count))
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

static void prepare(struct solo *s)
{
    solo_raise_level(s, LEVEL_REWRITES);
    solo_be_leaderless(s, true);
    solo_on_loop(s, keep_writers_busy);
    solo_create_elsewhere(s, "f", "old");
    solo_forget(s);
}

static struct store_attr attr_of(struct solo *s)
{
    struct store_attr attr;
    assert_int_equal(store_lookup(s->store, STORE_ROOT_INO, "f", 1, &attr), 0);
    return attr;
}

/* Every handle is closed and every end has landed. */
static void expect_at_rest(struct solo *s, const char *value)
{
    await(s, count_running, 0);
    assert_string_equal(solo_value(s, "f"), value);
    assert_false(attr_of(s).rewriting);
}

/* ---- The other node ---- */

/* Its end rides on the claim of its next rewrite. */
static int begin_elsewhere(struct solo *s, const char *text)
{
    static uint64_t claim = 1;
    struct command write = {.op = COMMAND_WRITE,
                            .flags = COMMAND_TRUNCATE,
                            .ino = attr_of(s).ino,
                            .ends_ino = attr_of(s).ino,
                            .ends_claim = claim,
                            .data = text,
                            .data_bytes = (uint32_t)strlen(text)};
    write.claim = ++claim;
    return solo_elsewhere(s, &write).status;
}

static void append_elsewhere(struct solo *s, const char *text)
{
    struct command write = {.op = COMMAND_WRITE,
                            .flags = COMMAND_APPEND,
                            .ino = attr_of(s).ino,
                            .data = text,
                            .data_bytes = (uint32_t)strlen(text)};
    assert_int_equal(solo_elsewhere(s, &write).status, 0);
}

static void end_elsewhere(struct solo *s)
{
    struct command carrier = {.op = COMMAND_RENEW,
                              .ino = STORE_ROOT_INO,
                              .ends_ino = attr_of(s).ino,
                              .ends_claim = INT64_MAX};
    assert_int_equal(solo_elsewhere(s, &carrier).status, 0);
}

/* ---- Readers ---- */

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

static void what_is_no_read_of_the_value_does_not_wait(void **state)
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
    counted = s->fs->handle_ids.count;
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

/* ---- Rewriters ---- */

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

/* ---- Early ends ---- */

static void a_rewrite_becomes_a_stream(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    const char *ends[] = {"fsync(f)", "fcntl.flock(f, fcntl.LOCK_EX)", "lockf(f, F_LOCK, 0)",
                          "write(f, bytes(1 << 20))"};
    struct solo_child *writer = start(s), *reader = start(s);
    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        ask(writer, "write(f := open('f', O_WRONLY | O_TRUNC), b'head')");
        solo_say(reader, "read(g := open('f', O_RDONLY), 4)");
        await(s, count_parked, 1);
        ask(writer, ends[i]);
        assert_string_equal(solo_hear(reader), "head");
        ask(writer, "pwrite(f, b'H', 0)");
        assert_string_equal(ask(reader, "pread(g, 4, 0)"), "Head");
        ask(writer, "close(f)");
        ask(reader, "close(g)");
    }
    await(s, count_timeouts, 0);
    end(writer);
    end(reader);
}

static void an_idle_writer_and_a_slow_one_end_by_time(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s), *reader = start(s);
    ask(writer, "write(open('f', O_WRONLY | O_TRUNC), b'slow')");
    solo_be_leaderless(s, false);
    assert_string_equal(ask(reader, "cat()"), "slow");
    await(s, count_timeouts, 1);
    solo_be_leaderless(s, true);
    ask(writer, "write(open('f', O_WRONLY | O_TRUNC), b'idle')");
    solo_on_loop(s, let_writers_idle);
    assert_string_equal(ask(reader, "cat()"), "idle");
    await(s, count_timeouts, 2);
    end(writer);
    end(reader);
}

/* It has emptied the file and lost its turn; what it finds at its first write decides. */
static void a_late_first_write_replaces_a_value_but_not_ranges(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    solo_on_loop(s, let_writers_idle);
    for (unsigned ranges = 0; ranges < 2; ranges++) {
        solo_on_loop(s, count_timeouts);
        uint64_t before = counted;
        ask(writer, "(f := open('f', O_RDWR | O_TRUNC))");
        await(s, count_timeouts, before + 1);
        if (ranges)
            append_elsewhere(s, "their value");
        else
            solo_write_elsewhere(s, "f", "their value");
        ask(writer, "write(f, b'T'), close(f)");
        expect_at_rest(s, ranges ? "Their value" : "T");
    }
    end(writer);
}

/* The leader ends the claim while the first write is on its way, and another node writes. */
static void a_first_write_that_is_delayed_does_not_mix(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    struct command overdue = {
        .op = COMMAND_END_REWRITE, .ino = attr_of(s).ino, .owner = 1, .ended = INT64_MAX};
    ask(writer, "(f := open('f', O_RDWR | O_TRUNC))");
    solo_hold(s, true);
    solo_say(writer, "write(f, b'mine')");
    solo_await_waiting(s, 1);
    assert_int_equal(solo_elsewhere(s, &overdue).status, 0);
    assert_int_equal(begin_elsewhere(s, "their longer value"), 0);
    end_elsewhere(s);
    solo_hold(s, false);
    assert_string_equal(solo_hear(writer), "4");
    end(writer);
    expect_at_rest(s, "mine");
}

static void a_first_write_leaves_a_concurrent_write_of_another_range(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    ask(writer, "(f := open('f', O_RDWR | O_TRUNC))");
    solo_hold(s, true);
    solo_say(writer, "write(f, b'AA')");
    solo_await_waiting(s, 1);
    append_elsewhere(s, "..BB");
    solo_hold(s, false);
    assert_string_equal(solo_hear(writer), "2");
    end(writer);
    expect_at_rest(s, "AABB");
}

static void a_truncation_that_has_failed_empties_nothing_later(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    ask(writer, "(f := open('f', O_RDWR))");
    solo_write_elsewhere(s, "f", "value");
    solo_fail_changes(s, -EROFS);
    assert_string_equal(ask(writer, "ftruncate(f, 0)"), "Read-only file system");
    solo_fail_changes(s, 0);
    assert_string_equal(ask(writer, "write(f, b'V')"), "1");
    end(writer);
    expect_at_rest(s, "Value");
}

static void close_commits_what_the_deadline_could_not(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    solo_be_leaderless(s, false);
    solo_fail_changes(s, -EROFS);
    ask(writer, "(f := open('f', O_WRONLY | O_TRUNC))");
    solo_await_count(s, 1);
    solo_fail_changes(s, 0);
    assert_string_equal(ask(writer, "close(f)"), "None");
    assert_string_equal(solo_value(s, "f"), "");
    end(writer);
}

/* A program with many descriptors closes copies of one between its open and its write. */
static void closing_a_copy_empties_nothing(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    ask(writer, "len([dup(0) for _ in range(100)])");
    ask(writer, "(f := open('f', O_WRONLY | O_TRUNC))");
    assert_string_equal(ask(writer, "subprocess.call(['true'])"), "0");
    assert_string_equal(solo_value(s, "f"), "old");
    assert_string_equal(ask(writer, "close(dup(f))"), "None");
    assert_string_equal(solo_value(s, "f"), "old");
    ask(writer, "write(f, b'new'), close(f)");
    expect_at_rest(s, "new");
    end(writer);
}

static void a_truncation_outlasts_its_deadline_without_a_leader(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s);
    ask(writer, "(f := open('f', O_WRONLY | O_TRUNC)), __import__('time').sleep(1.5)");
    assert_string_equal(solo_value(s, "f"), "old");
    solo_be_leaderless(s, false);
    solo_await_count(s, 1);
    ask(writer, "close(f)");
    expect_at_rest(s, "");
    end(writer);
}

static void unmounting_ends_rewrites(void **state)
{
    NEEDS_MOUNT(s);
    prepare(s);
    struct solo_child *writer = start(s), *next = start(s);
    ask(writer, "write(open('f', O_WRONLY | O_TRUNC), b'half')");
    solo_say(next, "open('f', O_WRONLY | O_TRUNC)");
    await(s, count_parked, 1);
    solo_unmount(s);
    assert_false(attr_of(s).rewriting);
    solo_hear(next);
    end(writer);
    end(next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(readers_get_the_value_as_of_the_end),
        ON_A_MOUNT(what_is_no_read_of_the_value_does_not_wait),
        ON_A_MOUNT(a_file_without_a_name_is_rewritten_whole_too),
        ON_A_MOUNT(waiting_ends_with_the_quorum_and_with_the_caller),
        ON_A_MOUNT(the_mark_outlasts_a_write_that_was_displaced_in_flight),
        ON_A_MOUNT(waiting_ends_with_its_own_deadline),
        ON_A_MOUNT(local_readers_wait_only_while_there_is_a_leader_and_not_for_ever),
        ON_A_MOUNT(every_kind_of_rewrite_keeps_readers_waiting),
        ON_A_MOUNT(a_holder_sees_its_own_rewrite),
        ON_A_MOUNT(the_openers_other_threads_see_no_empty_value),
        ON_A_MOUNT(a_copy_within_the_mount_is_a_whole_value),
        ON_A_MOUNT(rewriters_of_one_node_take_turns_in_order),
        ON_A_MOUNT(rewriters_wait_for_another_node_and_are_not_overtaken),
        ON_A_MOUNT(a_creation_that_finds_a_rewrite_waits_in_its_write),
        ON_A_MOUNT(rewrites_that_cannot_wait_do_not_mix),
        ON_A_MOUNT(a_truncation_without_a_write),
        ON_A_MOUNT(a_second_descriptor_leaves_the_claim_to_the_first),
        ON_A_MOUNT(a_rewrite_becomes_a_stream),
        ON_A_MOUNT(an_idle_writer_and_a_slow_one_end_by_time),
        ON_A_MOUNT(a_late_first_write_replaces_a_value_but_not_ranges),
        ON_A_MOUNT(a_first_write_that_is_delayed_does_not_mix),
        ON_A_MOUNT(a_first_write_leaves_a_concurrent_write_of_another_range),
        ON_A_MOUNT(a_truncation_that_has_failed_empties_nothing_later),
        ON_A_MOUNT(close_commits_what_the_deadline_could_not),
        ON_A_MOUNT(closing_a_copy_empties_nothing),
        ON_A_MOUNT(a_truncation_outlasts_its_deadline_without_a_leader),
        ON_A_MOUNT(unmounting_ends_rewrites),
    };
    return cmocka_run_group_tests_name("rewrite", tests, NULL, NULL);
}
