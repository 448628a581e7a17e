/* SPDX-License-Identifier: MIT */
/*
 * What an unlock or a write waits for. The test stands in for a kernel such as 6.1: an invalidation
 * does not wait for WRITEs that are queued, and those beyond the kernel's slots are sent only after
 * replies.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bare_mount.h"
#include "base/clock.h"
#include "base/memory.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/pages/layer.h"
#include "fuse/pages/mappings.h"

enum { SLOTS = 80, HOUR_MS = 3600 * 1000 };

static uv_loop_t loop;
static struct backend backend = {.timeout_ms = HOUR_MS};
static struct mount *m;
static struct inode inode;
static struct handle handle;
static unsigned unsent; /* WRITEs in the kernel */
static unsigned unanswered;
static unsigned reads;

void __wrap_notify_drop_pages(struct mount *mount, uint64_t nodeid, void (*done)(void *ctx),
                              void *ctx);
void __wrap_request_reply(struct request *r, int status);
void __wrap_flow_resume(struct request *r);

void __wrap_notify_drop_pages(struct mount *mount, uint64_t nodeid, void (*done)(void *ctx),
                              void *ctx)
{
    (void)mount, (void)nodeid;
    done(ctx);
}

void __wrap_request_reply(struct request *r, int status)
{
    r->status = status;
}

static void begin_write(struct request *r)
{
    watchdog_add(&m->requests->watchdog, r);
    unanswered++;
}

/* A lock request's status is 1 until it goes on, or is refused. */
void __wrap_flow_resume(struct request *r)
{
    if (r->fi.writepage) {
        begin_write(r);
        return;
    }
    assert_int_equal(unsent + unanswered, 0);
    r->status = 0;
}

static void read_requests(void *ctx)
{
    (void)ctx;
    for (; unsent > 0 && unanswered < SLOTS; unsent--) {
        struct request *r = memory_alloc(sizeof(*r));
        *r = (struct request){.mount = m, .nodeid = handle.nodeid, .since_us = clock_mono_us()};
        r->fi.writepage = true;
        m->intake.count++;
        flusher_admit(r);
    }
    reads++;
    timers_all_read(m->timers);
}

static void answer_writes(void)
{
    for (struct request *r; (r = watchdog_newest(&m->requests->watchdog)); unanswered--) {
        watchdog_remove(r);
        flusher_note_answered(r);
        memory_free(r);
    }
}

static void turn(void)
{
    for (unsigned before = reads; reads == before;)
        uv_run(&loop, UV_RUN_ONCE);
}

static void unlock(struct request *r, unsigned dirty)
{
    *r = (struct request){.mount = m, .nodeid = handle.nodeid, .status = 1};
    unsent += dirty;
    if (dirty)
        list_push_back(&m->files->newly_paged, &inode.of_paged);
    mappings_write_back(r);
}

static int settle(const struct request *r)
{
    while (r->status == 1) {
        turn();
        answer_writes();
    }
    return r->status;
}

static int open_mount(void **state)
{
    (void)state;
    m = bare_mount_new();
    m->backend = &backend;
    list_init(&m->files->newly_paged);
    list_init(&m->requests->watchdog.live);
    list_init(&m->requests->watchdog.waits);
    handle = (struct handle){.flags = O_RDWR, .nodeid = UINT32_MAX + UINT64_C(2)};
    list_init(&inode.handles);
    list_push_back(&inode.handles, &handle.of_inode);
    unsent = unanswered = 0;
    uv_loop_init(&loop);
    timers_init(m->timers, &loop, read_requests, NULL);
    return 0;
}

static int close_mount(void **state)
{
    (void)state;
    timers_close(m->timers);
    uv_run(&loop, UV_RUN_DEFAULT);
    memory_free(m);
    return uv_loop_close(&loop);
}

static void an_unlock_waits_for_writes_that_had_no_slot(void **state)
{
    (void)state;
    struct request r;
    unlock(&r, 3 * SLOTS + 1);
    assert_int_equal(settle(&r), 0);
    assert_null(m->pages->writeback);
}

/* A restart in place reads requests only as long as the mount has a writeback. */
static void an_earlier_writeback_is_tracked_until_it_ends(void **state)
{
    (void)state;
    struct request first, second;
    unlock(&first, SLOTS);
    turn();
    answer_writes();
    list_push_back(&m->files->newly_paged, &inode.of_paged);
    unlock(&second, 0);
    assert_int_equal(settle(&second), 0);
    assert_int_equal(m->pages->writeback != NULL, first.status == 1);
    assert_int_equal(settle(&first), 0);
    assert_null(m->pages->writeback);
}

static void no_unlock_succeeds_after_a_skipped_writeback(void **state)
{
    (void)state;
    struct request r;
    m->cache->notifier.closing = true;
    unlock(&r, 0);
    assert_int_equal(r.status, 0);
    unlock(&r, 1);
    assert_int_equal(settle(&r), -ENOTCONN);
    unlock(&r, 0);
    assert_int_equal(r.status, -ENOTCONN);
}

static bool is_done;

static void note_done(struct flusher_wait *wait)
{
    (void)wait;
    is_done = true;
}

/* The kernel has shown that it has more slots than are in use, so it hides no WRITE. */
static void a_write_does_not_wait_for_other_files(void **state)
{
    (void)state;
    struct flusher_wait wait;
    unsent = SLOTS;
    read_requests(NULL);
    answer_writes();
    unsent = SLOTS - 1;
    flusher_await(m, &wait, handle.nodeid + 1, note_done);
    turn();
    assert_true(is_done);
    assert_int_equal(unanswered, SLOTS - 1);
    answer_writes();
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_mount, close_mount)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(an_unlock_waits_for_writes_that_had_no_slot),
                                       TEST(an_earlier_writeback_is_tracked_until_it_ends),
                                       TEST(a_write_does_not_wait_for_other_files),
                                       TEST(no_unlock_succeeds_after_a_skipped_writeback)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
