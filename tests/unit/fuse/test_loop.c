/* SPDX-License-Identifier: MIT */
/*
 * One thread serves all callers: any number of blocked requests delays no other, and no reply is
 * lost.
 */
#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "fuse/mount_state.h"
#include "solo.h"

enum { FILES = 8 }; /* more than there are threads that may wait for a disk */

static void pause_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
}

static void make_files(struct solo *s)
{
    for (unsigned k = 0; k < FILES; k++) {
        char name[16];
        snprintf(name, sizeof(name), "f%u", k);
        solo_create_elsewhere(s, name, "value\n");
    }
}

static void start_readers(struct solo *s, struct solo_child *readers[FILES])
{
    for (unsigned k = 0; k < FILES; k++) {
        char script[32];
        snprintf(script, sizeof(script), "cat f%u", k);
        readers[k] = solo_start(s, "bash", script);
    }
}

static void they_get_the_value(struct solo_child *readers[FILES])
{
    for (unsigned k = 0; k < FILES; k++) {
        assert_string_equal(solo_hear(readers[k]), "value");
        assert_int_equal(solo_wait(readers[k]), 0);
    }
}

/* ---- A disk that does not answer ---- */

/* Takes the place of the store's: the loop must not wait for it, other threads do. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stalled;
    unsigned waiting;
} disk = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static thread_local bool is_loop;

typedef int read_fn(struct store *store, uint64_t ino, uint64_t offset, size_t bytes, void *out,
                    size_t *got, struct store_attr *attr);
read_fn __real_store_read, __wrap_store_read;

int __wrap_store_read(struct store *store, uint64_t ino, uint64_t offset, size_t bytes, void *out,
                      size_t *got, struct store_attr *attr)
{
    pthread_mutex_lock(&disk.lock);
    bool refuses = disk.stalled && is_loop;
    disk.waiting++;
    pthread_cond_broadcast(&disk.changed);
    while (disk.stalled && !is_loop)
        pthread_cond_wait(&disk.changed, &disk.lock);
    disk.waiting--;
    pthread_mutex_unlock(&disk.lock);
    return refuses ? -EAGAIN : __real_store_read(store, ino, offset, bytes, out, got, attr);
}

static void note_loop(struct solo *s)
{
    (void)s;
    is_loop = true;
}

static void stall_disk(bool stalled)
{
    pthread_mutex_lock(&disk.lock);
    disk.stalled = stalled;
    pthread_cond_broadcast(&disk.changed);
    pthread_mutex_unlock(&disk.lock);
}

static void waiting_for_the_disk_delays_no_other_request(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *readers[FILES];
    make_files(s);
    solo_on_loop(s, note_loop);
    stall_disk(true);
    start_readers(s, readers);
    pthread_mutex_lock(&disk.lock);
    while (disk.waiting == 0)
        pthread_cond_wait(&disk.changed, &disk.lock);
    pthread_mutex_unlock(&disk.lock);
    assert_int_equal(solo_bash(s, "echo new > g && stat -c %s g && ls -d f1 && cat .leader"), 0);
    assert_string_equal(s->out, "4\nf1\nsolo 127.0.0.1:8001\n");
    stall_disk(false);
    they_get_the_value(readers);
}

/* ---- A cluster that does not ---- */

static void waiting_for_a_barrier_delays_no_other_request(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *readers[FILES];
    make_files(s);
    solo_hold_barriers(s, true);
    start_readers(s, readers);
    solo_await_barriers(s, FILES);
    assert_int_equal(solo_bash(s, "cat .leader .raft/local/f0"), 0);
    assert_string_equal(s->out, "solo 127.0.0.1:8001\nvalue\n");
    solo_hold_barriers(s, false);
    they_get_the_value(readers);
}

static void waiting_for_a_change_delays_no_other_request(void **state)
{
    NEEDS_MOUNT(s);
    make_files(s);
    solo_hold(s, true);
    struct solo_child *writer = solo_start(s, "bash", "echo new >> f0; cat f0");
    solo_await_waiting(s, 1);
    assert_int_equal(solo_bash(s, "cat f0 f1; ls -d f2"), 0);
    assert_string_equal(s->out, "value\nvalue\nf2\n");
    solo_hold(s, false);
    assert_string_equal(solo_hear(writer), "value");
    assert_string_equal(solo_hear(writer), "new");
    assert_int_equal(solo_wait(writer), 0);
}

/* ---- Many ---- */

enum { MANY = 2000 };

/* Each of its threads asks for the attributes of the same file. */
static struct solo_child *start_many(struct solo *s)
{
    char script[512];
    snprintf(script, sizeof(script),
             "import os, threading\n"
             "threading.stack_size(1 << 16)\n"
             "f = os.open('f0', os.O_PATH)\n"
             "seen = []\n"
             "def look(): seen.append(os.fstat(f).st_size)\n"
             "all = [threading.Thread(target=look) for i in range(%d)]\n"
             "print('ready', flush=True)\n"
             "input()\n"
             "for t in all: t.start()\n"
             "for t in all: t.join()\n"
             "print(seen == [6] * len(all))\n",
             MANY);
    struct solo_child *child = solo_start(s, "python3", script);
    assert_string_equal(solo_hear(child), "ready");
    solo_hold_barriers(s, true);
    solo_say(child, "");
    solo_await_barriers(s, MANY);
    return child;
}

static void thousands_may_wait_at_once(void **state)
{
    NEEDS_MOUNT(s);
    make_files(s);
    struct solo_child *child = start_many(s);
    assert_int_equal(solo_bash(s, "cat .leader"), 0);
    solo_hold_barriers(s, false);
    assert_string_equal(solo_hear(child), "True");
    assert_int_equal(solo_wait(child), 0);
}

static void thousands_of_killed_callers_stop_waiting(void **state)
{
    NEEDS_MOUNT(s);
    make_files(s);
    struct solo_child *child = start_many(s);
    kill(solo_pid(child), SIGKILL);
    assert_int_equal(solo_wait(child), 128 + SIGKILL);
}

/* They never leave the loop without a request, and each of them is small. */
static void a_crowd_of_readers_keeps_no_writer_waiting(void **state)
{
    NEEDS_MOUNT(s);
    enum { READERS = 8 };
    struct solo_child *readers[READERS];
    for (int k = 0; k < READERS; k++)
        readers[k] = solo_start(
            s, "bash", "read -r line < .status; echo in; while :; do read -r line < .status; done");
    for (int k = 0; k < READERS; k++)
        assert_string_equal(solo_hear(readers[k]), "in");
    assert_int_equal(solo_bash(s, "for i in {1..50}; do echo $i > f; done; cat f"), 0);
    assert_string_equal(s->out, "50\n");
    for (int k = 0; k < READERS; k++) {
        kill(solo_pid(readers[k]), SIGKILL);
        assert_int_equal(solo_wait(readers[k]), 128 + SIGKILL);
    }
}

/* ---- None ---- */

/* Grows whenever the loop's thread runs. */
static unsigned long long activity(void)
{
    unsigned long long sum = 0;
    DIR *tasks = opendir("/proc/self/task");
    assert_non_null(tasks);
    for (struct dirent *task; (task = readdir(tasks));) {
        unsigned long long count;
        char path[300], line[128] = "";
        snprintf(path, sizeof(path), "/proc/self/task/%s/status", task->d_name);
        FILE *status = fopen(path, "r");
        bool is_it =
            status && fgets(line, sizeof(line), status) && strcmp(line, "Name:\tloop\n") == 0;
        while (is_it && fgets(line, sizeof(line), status))
            if (sscanf(line, "voluntary_ctxt_switches: %llu", &count) == 1)
                sum += count;
        if (status)
            fclose(status);
    }
    closedir(tasks);
    return sum;
}

static void it_falls_asleep(void)
{
    unsigned long long before, after = activity();
    assert_true(after > 0);
    do {
        before = after;
        pause_ms(100);
        after = activity();
    } while (after != before);
}

static void an_idle_loop_sleeps(void **state)
{
    NEEDS_MOUNT(s);
    it_falls_asleep();
    assert_int_equal(solo_bash(s, "cat .status; echo 1 > f; echo 2 > f"), 0);
    it_falls_asleep();
    assert_int_equal(solo_bash(s, "cat f"), 0);
    assert_string_equal(s->out, "2\n");
}

/* ---- Answers ---- */

static void every_answer_arrives(void **state)
{
    NEEDS_MOUNT(s);
    enum { CALLERS = 3 };
    struct solo_child *callers[CALLERS];
    for (int k = 0; k < CALLERS; k++) {
        char script[256];
        snprintf(script, sizeof(script),
                 "for i in range(150):\n"
                 "    with open('w%d', 'w') as f: f.write(f'{i}')\n"
                 "    with open('w%d') as f: v = f.read()\n"
                 "    assert v == f'{i}', (v, i)\n"
                 "print('done')\n",
                 k, k);
        callers[k] = solo_start(s, "python3", script);
    }
    for (int k = 0; k < CALLERS; k++) {
        assert_string_equal(solo_hear(callers[k]), "done");
        assert_int_equal(solo_wait(callers[k]), 0);
    }
}

static void a_lone_writer_gets_each_answer(void **state)
{
    NEEDS_MOUNT(s);
    assert_int_equal(solo_python(s, "import os\n"
                                    "f = os.open('f', os.O_WRONLY | os.O_CREAT)\n"
                                    "for i in range(1000):\n"
                                    "    assert os.pwrite(f, b'%04d' % i, 0) == 4\n"),
                     0);
    assert_string_equal(s->out, "");
    assert_string_equal(solo_value(s, "f"), "0999");
}

/* ---- The end ---- */

static unsigned lines_of(const char *text)
{
    unsigned count = 0;
    for (; *text; text++)
        count += *text == '\n';
    return count;
}

/* What was acknowledged is there, and nothing else but perhaps what was on its way. */
static void unmount_among_writers(struct solo *s, unsigned round)
{
    enum { WRITERS = 3 };
    struct solo_child *writers[WRITERS];
    char script[160], name[16];
    solo_forget(s);
    for (unsigned k = 0; k < WRITERS; k++) {
        snprintf(name, sizeof(name), "%u-%u", round, k);
        solo_create_elsewhere(s, name, ""); /* a mount numbers what it makes anew */
        snprintf(script, sizeof(script),
                 "echo in; read; "
                 "for ((i = 0; i < 200; i++)); do echo $i >> %u-%u || break; done 2> /dev/null; "
                 "echo $i",
                 round, k);
        writers[k] = solo_start(s, "bash", script);
    }
    for (unsigned k = 0; k < WRITERS; k++)
        assert_string_equal(solo_hear(writers[k]), "in"); /* the mount, not what is beneath it */
    for (unsigned k = 0; k < WRITERS; k++)
        solo_say(writers[k], "");
    solo_await_count(s, 20 + round);
    solo_unmount(s);
    for (unsigned k = 0; k < WRITERS; k++) {
        unsigned acknowledged = (unsigned)strtoul(solo_hear(writers[k]), NULL, 10);
        solo_wait(writers[k]);
        snprintf(name, sizeof(name), "%u-%u", round, k);
        unsigned lines = lines_of(solo_value(s, name));
        assert_in_range(lines, acknowledged, acknowledged + 1);
    }
}

static void unmounting_loses_no_answer(void **state)
{
    NEEDS_MOUNT(s);
    for (unsigned round = 0; round < 6; round++) {
        if (round > 0)
            solo_mount(s, "");
        unmount_among_writers(s, round);
    }
}

static bool leaving;

static void check_whether_it_leaves(struct solo *s)
{
    struct mount *fs = s->fs;
    leaving = fs->leaving;
}

static void *release_once_it_leaves(void *s)
{
    for (leaving = false; !leaving; pause_ms(1))
        solo_on_loop(s, check_whether_it_leaves);
    solo_hold_barriers(s, false);
    solo_hold(s, false);
    return NULL;
}

/* What is held goes on once the mount reads no more requests. Only the main thread may unmount. */
static void unmount_and_release(struct solo *s)
{
    pthread_t releaser;
    assert_int_equal(pthread_create(&releaser, NULL, release_once_it_leaves, s), 0);
    solo_unmount(s);
    pthread_join(releaser, NULL);
}

/* They arrive after the mount has stopped reading requests, while their callers still wait. */
static void unmounting_waits_for_answers(void **state)
{
    NEEDS_MOUNT(s);
    make_files(s);
    solo_hold(s, true);
    struct solo_child *writer = solo_start(s, "bash", "echo new > f1; echo $?");
    solo_await_waiting(s, 1);
    solo_hold_barriers(s, true);
    struct solo_child *reader = solo_start(s, "bash", "stat -c %s f0");
    solo_await_barriers(s, 1);
    unmount_and_release(s);
    assert_string_equal(solo_hear(writer), "0");
    solo_wait(writer);
    solo_wait(reader);
    assert_string_equal(solo_value(s, "f1"), "new\n");
}

/* Both requests have been read, but the write cannot follow. */
static void unmounting_empties_nothing_that_is_opened_meanwhile(void **state)
{
    NEEDS_MOUNT(s);
    make_files(s);
    struct solo_child *writer =
        solo_start(s, "bash", "echo in; read; echo new 2> /dev/null > f0; echo $?");
    struct solo_child *reader = solo_start(s, "bash", "echo in; read; stat -c %s f0");
    assert_string_equal(solo_hear(writer), "in");
    assert_string_equal(solo_hear(reader), "in");
    unsigned before = solo_barriers(s);
    solo_hold_barriers(s, true);
    solo_let_pass(s, 2);
    solo_say(writer, ""); /* LOOKUP, GETATTR, OPEN */
    while (solo_barriers(s) < before + 3)
        pause_ms(1);
    solo_say(reader, ""); /* LOOKUP, which will meet the truncation */
    solo_await_barriers(s, 2);
    unmount_and_release(s);
    assert_string_equal(solo_hear(writer), "1");
    solo_wait(writer);
    solo_wait(reader);
    assert_string_equal(solo_value(s, "f0"), "value\n");
}

/* Before the loop has read that the connection is gone. */
static void unmount_and_invalidate(struct solo *s)
{
    umount2(s->mount, MNT_FORCE);
    mount_tree_replaced(s->fs);
}

/* Recent kernels refuse it with EINVAL, which libfuse would print past the log. */
static void an_invalidation_after_the_unmount_prints_nothing(void **state)
{
    NEEDS_MOUNT(s);
    if (geteuid() != 0)
        skip();
    int saved = dup(STDERR_FILENO), captured = memfd_create("stderr", MFD_CLOEXEC);
    dup2(captured, STDERR_FILENO);
    solo_on_loop(s, unmount_and_invalidate);
    dup2(saved, STDERR_FILENO);
    assert_int_equal(lseek(captured, 0, SEEK_END), 0);
    close(captured);
    close(saved);
    assert_true(solo_was_unmounted(s));
}

/* As /sys/fs/fuse/connections/N/abort does. */
static void an_aborted_connection_is_noticed(void **state)
{
    NEEDS_MOUNT(s);
    if (geteuid() != 0)
        skip();
    make_files(s);
    solo_hold_barriers(s, true);
    struct solo_child *reader = solo_start(s, "bash", "cat f0");
    solo_await_barriers(s, 1);
    umount2(s->mount, MNT_FORCE); /* it is busy, and aborted */
    assert_true(solo_was_unmounted(s));
    solo_hold_barriers(s, false);
    solo_unmount(s);
    umount2(s->mount, MNT_DETACH);
    solo_wait(reader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(waiting_for_the_disk_delays_no_other_request),
        ON_A_MOUNT(waiting_for_a_barrier_delays_no_other_request),
        ON_A_MOUNT(waiting_for_a_change_delays_no_other_request),
        ON_A_MOUNT(thousands_may_wait_at_once),
        ON_A_MOUNT(thousands_of_killed_callers_stop_waiting),
        ON_A_MOUNT(a_crowd_of_readers_keeps_no_writer_waiting),
        ON_A_MOUNT(an_idle_loop_sleeps),
        ON_A_MOUNT(every_answer_arrives),
        ON_A_MOUNT(a_lone_writer_gets_each_answer),
        ON_A_MOUNT(unmounting_loses_no_answer),
        ON_A_MOUNT(unmounting_waits_for_answers),
        ON_A_MOUNT(unmounting_empties_nothing_that_is_opened_meanwhile),
        ON_A_MOUNT(an_invalidation_after_the_unmount_prints_nothing),
        ON_A_MOUNT(an_aborted_connection_is_noticed),
    };
    return cmocka_run_group_tests_name("loop", tests, NULL, NULL);
}
