/* SPDX-License-Identifier: MIT */
/*
 * Which OPENs leave the pages alone (fuse/pages/mappings.h). Any other drops them at an unknown
 * time, when a read(2) into a new mapping may have pinned one.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bare_mount.h"
#include "base/memory.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/pages/mappings.h"

static constexpr uint64_t INO = UINT32_MAX + UINT64_C(2);
static constexpr int WAITS = 1; /* a request's status until it goes on */

static struct mount *m;
static struct inode inode;
static struct handle reader;
static struct notify_task *queued;
static unsigned drops;
static int drop_status;

void __wrap_notify_run(struct mount *mount, enum notify_lane_id lane, struct notify_task *task);
int __wrap_fuse_lowlevel_notify_inval_inode(struct fuse_session *session, fuse_ino_t nodeid,
                                            off_t start, off_t bytes);
uint64_t __wrap_epoch_kernel_id(struct mount *mount, uint64_t nodeid);
void __wrap_request_await_kernel(struct request *r, struct list *queue, request_fn *then);
void __wrap_flow_resume(struct request *r);

void __wrap_notify_run(struct mount *, enum notify_lane_id, struct notify_task *task)
{
    assert_null(queued);
    queued = task;
}

int __wrap_fuse_lowlevel_notify_inval_inode(struct fuse_session *, fuse_ino_t nodeid, off_t start,
                                            off_t bytes)
{
    assert_true(nodeid == INO && start == 0 && bytes == 0);
    drops++;
    return drop_status;
}

uint64_t __wrap_epoch_kernel_id(struct mount *, uint64_t nodeid)
{
    return nodeid;
}

static void resume(struct waiter *waiter, int)
{
    struct request *r = map_entry(waiter, struct request, waiter);
    r->then(r);
}

void __wrap_request_await_kernel(struct request *r, struct list *queue, request_fn *then)
{
    r->then = then;
    r->waiter.resume = resume;
    waiters_add(queue, &r->waiter);
}

void __wrap_flow_resume(struct request *r)
{
    r->status = 0;
}

static void begin_open(struct request *r)
{
    *r = (struct request){
        .mount = m, .opcode = FUSE_OPEN, .nodeid = INO, .handle = &reader, .status = WAITS};
    mappings_drop_old_pages(r);
}

static bool keeps_pages(const struct request *r)
{
    assert_int_equal(r->status, 0);
    return mappings_survive_open(r, 1);
}

static void run_queued()
{
    struct notify_task *task = queued;
    assert_non_null(task);
    queued = nullptr;
    task->run(task);
    task->item.deliver(&task->item);
}

static void read_page()
{
    mappings_note_page_read(&inode);
    inode.paged = true;
}

static void use_and_close()
{
    read_page();
    inode.paged = false;
}

static int open_mount(void **)
{
    m = bare_mount_new();
    m->maps_direct = true;
    kernel_cache_init(&m->cache->notifier.cache);
    kernel_cache_add(&m->cache->notifier.cache, INO, false, (struct kernel_name){});
    inode = (struct inode){.mount = m, .refs = 1};
    reader = (struct handle){.flags = O_RDONLY, .nodeid = INO, .inode = &inode};
    list_init(&inode.handles);
    list_push_back(&inode.handles, &reader.of_inode);
    map_init(&m->files->inodes);
    map_insert(&m->files->inodes, INO, &inode.link);
    drops = 0;
    drop_status = 0;
    return 0;
}

static int close_mount(void **)
{
    assert_true(!queued && m->running == 0 && inode.refs == 1);
    map_remove(&m->files->inodes, &inode.link);
    map_close(&m->files->inodes);
    kernel_cache_close(&m->cache->notifier.cache);
    memory_free(m);
    return 0;
}

static void a_first_open_drops_nothing(void **)
{
    struct request r;
    begin_open(&r);
    assert_true(keeps_pages(&r));
    assert_int_equal(drops, 0);
}

static void current_pages_stay_without_a_writer(void **)
{
    struct request r;
    read_page();
    m->cache->notifier.applying_us = 1;
    begin_open(&r);
    assert_true(keeps_pages(&r));
    inode.pages.size.other_version = 1;
    assert_false(keeps_pages(&r));
    inode.pages.size = (struct kernel_size){.has_foreign_pages = true};
    assert_false(keeps_pages(&r));
    m->cache->notifier.applying_us = 0;
    assert_true(keeps_pages(&r));
}

static void old_pages_go_once_before_any_open_is_answered(void **)
{
    struct request first, second, later;
    use_and_close();
    begin_open(&first);
    begin_open(&second);
    assert_true(first.status == WAITS && second.status == WAITS);
    run_queued();
    begin_open(&later);
    assert_true(keeps_pages(&first) && keeps_pages(&second) && keeps_pages(&later));
    assert_int_equal(drops, 1);
}

static void a_failed_drop_is_left_to_the_kernel(void **)
{
    struct request r;
    use_and_close();
    drop_status = -ENOENT;
    begin_open(&r);
    run_queued();
    assert_false(keeps_pages(&r));
}

/* An open with O_TRUNC does not wait. */
static void a_late_drop_spares_new_pages(void **)
{
    struct request r;
    use_and_close();
    begin_open(&r);
    read_page();
    run_queued();
    assert_true(keeps_pages(&r));
    assert_int_equal(drops, 0);
    assert_true(kernel_cache_may_have_pages(&m->cache->notifier.cache, INO));
}

static void every_open_drops_pages_that_serve_reads(void **)
{
    struct request r;
    m->maps_direct = false;
    begin_open(&r);
    assert_false(keeps_pages(&r));
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_mount, close_mount)

int main()
{
    const struct CMUnitTest tests[] = {TEST(a_first_open_drops_nothing),
                                       TEST(current_pages_stay_without_a_writer),
                                       TEST(old_pages_go_once_before_any_open_is_answered),
                                       TEST(a_failed_drop_is_left_to_the_kernel),
                                       TEST(a_late_drop_spares_new_pages),
                                       TEST(every_open_drops_pages_that_serve_reads)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
