/* SPDX-License-Identifier: MIT */
/* watchdog.c on a real mount, asked about a time in the future: no test waits for a deadline. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "formats/level.h"
#include "fuse/caller/inquiry.h"
#include "fuse/mount_state.h"
#include "solo.h"

enum { HOUR_S = 3600, PROMISED_S = 10 };

static uint64_t ahead_s;
static struct mount_stuck found;

static void ask(struct solo *s)
{
    found = mount_stuck(s->fs, clock_mono_us() + ahead_s * 1000 * 1000);
}

static struct mount_stuck stuck_in(struct solo *s, uint64_t seconds)
{
    ahead_s = seconds;
    solo_on_loop(s, ask);
    return found;
}

static void the_oldest_unanswered_request_is_reported(void **state)
{
    NEEDS_MOUNT(s);
    assert_int_equal(solo_bash(s, "mkdir a b"), 0);
    solo_hold(s, true);
    struct solo_child *first = solo_start(s, "bash", "mkdir a/d");
    solo_await_waiting(s, 1);
    assert_int_equal(stuck_in(s, 0).requests, 0);
    struct solo_child *second = solo_start(s, "bash", "ln -s x b/l");
    solo_await_waiting(s, 2);
    struct mount_stuck stuck = stuck_in(s, HOUR_S);
    solo_hold(s, false);
    assert_int_equal(solo_wait(first), 0);
    assert_int_equal(solo_wait(second), 0);
    assert_int_equal(stuck.requests, 2);
    assert_string_equal(stuck.operation, "mkdir");
    assert_true(stuck.request_ms >= HOUR_S * 1000ull);
    assert_non_null(strstr(stuck.cause, "unknown"));
    assert_int_equal(stuck_in(s, HOUR_S).requests, 0);
}

/* Invalidating a name takes the lock of its directory, which a running mkdir holds. */
static void a_blocked_invalidation_is_reported(void **state)
{
    NEEDS_MOUNT(s);
    solo_unmount(s);
    s->cache_names = true;
    solo_mount(s, "");
    solo_create_elsewhere(s, "f", "value");
    assert_int_equal(solo_bash(s, "cat f"), 0);
    solo_hold(s, true);
    struct solo_child *child = solo_start(s, "bash", "mkdir d");
    solo_await_waiting(s, 1);
    solo_unlink_elsewhere(s, "f");
    while (stuck_in(s, HOUR_S).notifier_ms == 0)
        usleep(1000);
    solo_hold(s, false);
    assert_int_equal(solo_wait(child), 0);
    while (stuck_in(s, HOUR_S).notifier_ms > 0)
        usleep(1000);
}

/* ---- This node's own work, which the tests block at one place each ---- */

enum { NOWHERE = WATCHDOG_PLACES };

static atomic_int blocked = NOWHERE;
static atomic_bool has_arrived;

static void pass(enum watchdog_place place)
{
    for (; blocked == (int)place; usleep(1000)) {
        has_arrived = true;
        inquiry_note_progress();
    }
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's names */
void __real_inquiry_start(struct inquiry *inquiry, struct inbox *inbox, uid_t user);
void __wrap_inquiry_start(struct inquiry *inquiry, struct inbox *inbox, uid_t user);
int __real_fuse_lowlevel_notify_inval_inode(struct fuse_session *session, fuse_ino_t nodeid,
                                            off_t start, off_t bytes);
int __wrap_fuse_lowlevel_notify_inval_inode(struct fuse_session *session, fuse_ino_t nodeid,
                                            off_t start, off_t bytes);
int __real_store_orphan_apply(struct store *store, const struct command *command,
                              struct store_attr *attr);
int __wrap_store_orphan_apply(struct store *store, const struct command *command,
                              struct store_attr *attr);

static void (*real_ask)(struct inquiry *inquiry);

static void ask_slowly(struct inquiry *inquiry)
{
    pass(WATCHDOG_PROC);
    real_ask(inquiry);
}

void __wrap_inquiry_start(struct inquiry *inquiry, struct inbox *inbox, uid_t user)
{
    if (blocked == WATCHDOG_PROC && !real_ask) {
        real_ask = inquiry->ask;
        inquiry->ask = ask_slowly;
    }
    __real_inquiry_start(inquiry, inbox, user);
}

/* Attributes alone, with a negative start, never block. */
int __wrap_fuse_lowlevel_notify_inval_inode(struct fuse_session *session, fuse_ino_t nodeid,
                                            off_t start, off_t bytes)
{
    if (start >= 0)
        pass(WATCHDOG_KERNEL);
    return __real_fuse_lowlevel_notify_inval_inode(session, nodeid, start, bytes);
}

static pthread_t loop_thread;

int __wrap_store_orphan_apply(struct store *store, const struct command *command,
                              struct store_attr *attr)
{
    if (blocked == WATCHDOG_DISK && pthread_equal(pthread_self(), loop_thread))
        return -EAGAIN;
    pass(WATCHDOG_DISK);
    return __real_store_orphan_apply(store, command, attr);
}
/* NOLINTEND(bugprone-reserved-identifier) */

static struct hooks hooks;
static void (*fence_done)(void *ctx, int status);
static void *fence_ctx;

static void check_fence(struct mount *m, struct fence_origin origin,
                        void (*done)(void *ctx, int status), void *ctx)
{
    (void)m, (void)origin;
    if (blocked != WATCHDOG_FENCE) {
        done(ctx, 0);
        return;
    }
    fence_done = done;
    fence_ctx = ctx;
    has_arrived = true;
}

static void prepare(struct solo *s)
{
    loop_thread = pthread_self();
    hooks = *s->fs->hooks;
    hooks.check_fence = check_fence;
    s->fs->hooks = &hooks;
}

static void unblock(struct solo *s)
{
    (void)s;
    if (atomic_exchange(&blocked, NOWHERE) == WATCHDOG_FENCE)
        fence_done(fence_ctx, 0);
}

/* Starts Python, and returns when its last line is blocked. The timeout never ends. */
static struct solo_child *block_at(struct solo *s, enum watchdog_place place, const char *first,
                                   const char *last)
{
    char script[512];
    snprintf(script, sizeof(script),
             "import fcntl, mmap, os\nfd = os.open('f', os.O_RDWR)\n%s\n"
             "print(flush=True)\ninput()\n%s",
             first, last);
    solo_raise_level(s, LEVEL_HIGHEST);
    solo_be_leaderless(s, false);
    solo_on_loop(s, prepare);
    solo_create_elsewhere(s, "f", "value");
    struct solo_child *child = solo_start(s, "python3", script);
    solo_hear(child);
    has_arrived = false;
    blocked = (int)place;
    solo_say(child, "");
    while (!has_arrived)
        usleep(1000);
    return child;
}

/* `words` are in the cause; NULL: the disk is. */
static void expect_report(struct solo *s, struct solo_child *child, const char *operation,
                          const char *words)
{
    const struct mount_stuck stuck = stuck_in(s, PROMISED_S);
    solo_on_loop(s, unblock);
    assert_int_equal(solo_wait(child), 0);
    assert_int_equal(stuck.requests, 1);
    assert_string_equal(stuck.operation, operation);
    assert_true(words ? stuck.cause && strstr(stuck.cause, words) : !stuck.cause);
    while (stuck_in(s, HOUR_S).requests > 0) /* a RELEASE follows the exit */
        usleep(1000);
}

static void a_wait_for_the_fence_is_named(void **state)
{
    NEEDS_MOUNT(s);
    expect_report(s, block_at(s, WATCHDOG_FENCE, "", "os.mkdir('d')"), "mkdir", "lost a lock");
}

static void a_wait_for_proc_is_named(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child = block_at(s, WATCHDOG_PROC, "t = os.open('.raft/txn', os.O_WRONLY)",
                                        "os.write(t, b'mkdir d\\ncommit\\n')");
    expect_report(s, child, "write", "/proc");
}

static void a_wait_for_a_removed_files_disk_is_named(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child = block_at(s, WATCHDOG_DISK, "os.unlink('f')", "os.write(fd, b'x')");
    expect_report(s, child, "write", NULL);
}

#define MAP "m = mmap.mmap(fd, 0); m[0]"

static void a_write_that_waits_for_the_kernel_is_named(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child =
        block_at(s, WATCHDOG_KERNEL, MAP "; w = os.open('f', os.O_WRONLY)", "os.write(w, b'x')");
    expect_report(s, child, "write", "kernel");
}

/* A lock may wait for ever, but not for this. */
static void a_lock_that_waits_for_the_kernel_is_named(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child = block_at(s, WATCHDOG_KERNEL, MAP, "fcntl.flock(fd, fcntl.LOCK_EX)");
    expect_report(s, child, "setlkw", "kernel");
}

static void an_unlock_that_waits_for_the_kernel_is_named(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child = block_at(s, WATCHDOG_KERNEL, "fcntl.flock(fd, fcntl.LOCK_EX); " MAP,
                                        "fcntl.flock(fd, fcntl.LOCK_UN)");
    expect_report(s, child, "setlkw", "kernel");
}

static void the_kernel_is_not_blamed_for_the_cluster(void **state)
{
    NEEDS_MOUNT(s);
    struct solo_child *child = block_at(s, WATCHDOG_KERNEL, MAP, "fcntl.flock(fd, fcntl.LOCK_EX)");
    solo_hold(s, true);
    struct solo_child *changer = solo_start(s, "bash", "mkdir d");
    solo_await_waiting(s, 1);
    const struct mount_stuck stuck = stuck_in(s, PROMISED_S);
    solo_hold(s, false);
    assert_int_equal(solo_wait(changer), 0);
    expect_report(s, child, "setlkw", "kernel");
    assert_int_equal(stuck.requests, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_MOUNT(the_oldest_unanswered_request_is_reported),
        ON_A_MOUNT(a_blocked_invalidation_is_reported),
        ON_A_MOUNT(a_wait_for_the_fence_is_named),
        ON_A_MOUNT(a_wait_for_proc_is_named),
        ON_A_MOUNT(a_wait_for_a_removed_files_disk_is_named),
        ON_A_MOUNT(a_write_that_waits_for_the_kernel_is_named),
        ON_A_MOUNT(a_lock_that_waits_for_the_kernel_is_named),
        ON_A_MOUNT(an_unlock_that_waits_for_the_kernel_is_named),
        ON_A_MOUNT(the_kernel_is_not_blamed_for_the_cluster),
    };
    return cmocka_run_group_tests_name("watchdog", tests, NULL, NULL);
}
