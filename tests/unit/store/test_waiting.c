/* SPDX-License-Identifier: MIT */
/*
 * A thread that must not block: it reads cached pages, gets -EAGAIN for others, and loses nothing
 * that was applied.
 */
#include "cold.h"
#include "lone.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "store/store_state.h"

#define ROOT STORE_ROOT_INO

enum { BIG_BYTES = 15000 }; /* more than an inode's row holds, and little still */

static int warm_reads; /* so many more find their page in memory; negative: all */
static unsigned corruptions;

static bool is_read_too_late(void)
{
    if (warm_reads == 0)
        return true;
    warm_reads--;
    return false;
}

static void on_corruption(void *ctx)
{
    (void)ctx;
    corruptions++;
}

static void reopen(void)
{
    struct store_options options;
    char why[STORE_WHY_BYTES];
    store_close(store);
    harness_open_options(&options, top, false);
    options.on_damage = on_corruption;
    assert_int_equal(store_open(&options, &store, why), 0);
}

static int setup(void **state)
{
    lone_seq = LONE_FIRST_SEQ;
    warm_reads = -1;
    is_cold = is_read_too_late;
    corruptions = 0;
    int status = harness_setup(state);
    reopen();
    return status;
}

static int teardown(void **state)
{
    store_never_wait(false);
    assert_int_equal(corruptions, 0);
    return harness_teardown(state);
}

static bool count_name(void *ctx, const char *name, size_t bytes, uint64_t cookie,
                       const struct store_attr *attr)
{
    (void)name;
    (void)bytes;
    (void)cookie;
    (void)attr;
    ++*(unsigned *)ctx;
    return true;
}

/* ---- Queries ---- */

static int ask_all(uint64_t ino)
{
    struct store_attr attr;
    struct buf *target = NULL;
    uint64_t parent;
    unsigned names = 0;
    char out[16];
    size_t got;
    int status = store_lookup(store, ROOT, "key", 3, &attr);
    if (status == 0)
        status = store_getattr(store, ino, &attr);
    if (status == 0)
        status = store_read(store, ino, 0, sizeof(out), out, &got, &attr);
    if (status == 0)
        status = store_readdir(store, ROOT, 0, count_name, &names);
    if (status == 0)
        status = store_parent(store, ROOT, &parent);
    if (status == 0 && store_readlink(store, ino, &target) != -EINVAL)
        status = -EAGAIN;
    if (status == 0) {
        assert_int_equal(got, 5);
        assert_memory_equal(out, "value", 5);
        assert_int_equal(names, 1);
        assert_int_equal(parent, ROOT);
    }
    return status;
}

static void cached_data_is_read_without_blocking(void **state)
{
    (void)state;
    int status;
    uint64_t ino = put_saved("key", "value");
    status = NEVER_WAITING(ask_all(ino));
    assert_int_equal(status, 0);
}

/* Wherever the first page is that is not, another thread finds all. */
static void a_page_on_the_disk_ends_a_query(void **state)
{
    (void)state;
    int status = -EAGAIN, warm = 0;
    uint64_t ino = put_saved("key", "value");
    for (; status != 0; warm++) {
        reopen();
        warm_reads = warm;
        status = NEVER_WAITING(ask_all(ino));
        assert_true(status == 0 || status == -EAGAIN);
        assert_int_equal(ask_all(ino), 0);
    }
    assert_true(warm > 2);
}

/* What preadv2(2) says to a read of the store's second page: the bytes read, or its errno. */
static int ask_kernel(int fd)
{
    char page[4096];
    struct iovec to = {.iov_base = page, .iov_len = sizeof(page)};
    ssize_t got = preadv2(fd, &to, 1, sizeof(page), RWF_NOWAIT);
    return got < 0 ? -errno : (int)got;
}

/* The kernel keeps a page that it is busy with. */
static void push_out(int fd)
{
    do {
        assert_int_equal(fsync(fd), 0);
        assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    } while (ask_kernel(fd) != -EAGAIN);
}

/* Where a file system cannot tell, nothing is in memory but what is never on a disk. */
static void the_kernel_reports_which_pages_are_cached(void **state)
{
    (void)state;
    int status;
    char path[128];
    struct statfs fs;
    uint64_t ino = put_saved("key", "value");
    reopen();
    is_cold = NULL;
    snprintf(path, sizeof(path), "%s/store.db", top);
    int fd = open(path, O_RDONLY);
    assert_true(fd >= 0);
    assert_int_equal(fstatfs(fd, &fs), 0);
    bool can_tell = ask_kernel(fd) != -EOPNOTSUPP;
    status = NEVER_WAITING(ask_all(ino));
    assert_int_equal(status, can_tell || fs.f_type == TMPFS_MAGIC ? 0 : -EAGAIN);
    if (can_tell) {
        /* A read that must not wait starts readahead, which may end before it looks again. */
        status = 0;
        for (int evictions = 0; evictions < 100 && status == 0; evictions++) {
            reopen();
            push_out(fd);
            status = NEVER_WAITING(ask_all(ino));
        }
        assert_int_equal(status, -EAGAIN);
    }
    close(fd);
    assert_int_equal(ask_all(ino), 0);
}

static void a_query_that_needs_dirty_rows_does_not_flush_them(void **state)
{
    (void)state;
    int status;
    unsigned names = 0;
    put_saved("first", "value");
    put_unsaved("key", "value");
    status = NEVER_WAITING(store_readdir(store, ROOT, 0, count_name, &names));
    assert_int_equal(status, -EAGAIN);
    assert_false(store_is_saved(store));
    assert_int_equal(store_readdir(store, ROOT, 0, count_name, &names), 0);
    assert_int_equal(names, 2);
}

/* While every reader is taken or held, a query gives -EAGAIN. */
static void a_reader_is_neither_waited_for_nor_opened(void **state)
{
    (void)state;
    int status, error;
    uint64_t ino = put_saved("key", "value");
    reopen();
    struct sql *taken = readers_take(store->readers, &error);
    assert_non_null(taken);
    status = NEVER_WAITING(ask_all(ino));
    assert_int_equal(status, -EAGAIN);
    readers_give(store->readers, taken);
    status = NEVER_WAITING(ask_all(ino));
    assert_int_equal(status, 0);
    readers_hold(store->readers);
    status = NEVER_WAITING(store_parent(store, ROOT, &ino));
    assert_int_equal(status, -EAGAIN);
    readers_let_go(store->readers);
}

static void orphan_data_needs_a_thread_that_may_block(void **state)
{
    (void)state;
    int status;
    struct store_attr attr;
    char out[8];
    size_t got;
    open_ino = put_saved("key", "value");
    assert_int_equal(apply_by(apply_saved, removal_of(COMMAND_UNLINK, "key")), 0);
    status = NEVER_WAITING(store_getattr(store, open_ino, &attr));
    assert_int_equal(status, 0);
    assert_int_equal(attr.nlink, 0);
    status = NEVER_WAITING(store_read(store, open_ino, 0, sizeof(out), out, &got, &attr));
    assert_int_equal(status, -EAGAIN);
    status = NEVER_WAITING(write_orphan(open_ino, 0, false, "new", 3, &attr));
    assert_int_equal(status, -EAGAIN);
    status = NEVER_WAITING(store_orphan_release(store, open_ino));
    assert_int_equal(status, -EAGAIN);
    assert_string_equal(content_of(open_ino), "value");
    assert_int_equal(store_orphan_release(store, open_ino), 0);
    status = NEVER_WAITING(store_orphan_release(store, open_ino));
    assert_int_equal(status, 0);
}

/* ---- Applying ---- */

/* Wherever that page is: what was unsaved stays visible, and is saved with what follows. */
static void a_cache_miss_loses_no_dirty_rows(void **state)
{
    (void)state;
    int status = -EAGAIN, warm = 0;
    static char big[BIG_BYTES + 1];
    memset(big, 'b', BIG_BYTES);
    uint64_t changed = put_saved("changed", big);
    for (; status != 0; warm++) {
        reopen();
        put_saved("first", "value"); /* the sessions are known from then on */
        attr_of(changed);            /* and that this is little work */
        uint64_t kept = put_unsaved("kept", "unsaved");
        uint64_t before = fingerprint(), index = store_applied_index(store);
        warm_reads = warm;
        struct command write = write_of(changed, BIG_BYTES / 2, "new");
        status = NEVER_WAITING(unsaved(write));
        warm_reads = -1;
        if (status == 0)
            break;
        assert_int_equal(status, -EAGAIN);
        assert_int_equal(fingerprint(), before);
        assert_int_equal(store_applied_index(store), index);
        assert_int_equal(ino_of(ROOT, "kept"), kept);
        assert_int_equal(apply_by(apply_saved, write), 0);
        assert_int_equal(result.status, 0);
        assert_string_equal(content_of(kept), "unsaved");
        check_fingerprint();
    }
    assert_true(warm > 2);
    check_fingerprint();
}

static void a_held_writer_lock_gives_eagain(void **state)
{
    (void)state;
    int status;
    pthread_mutex_lock(&store->writer_lock);
    status = NEVER_WAITING(unsaved(put_of("key", "value")));
    pthread_mutex_unlock(&store->writer_lock);
    assert_int_equal(status, -EAGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(cached_data_is_read_without_blocking, setup, teardown),
        cmocka_unit_test_setup_teardown(a_page_on_the_disk_ends_a_query, setup, teardown),
        cmocka_unit_test_setup_teardown(the_kernel_reports_which_pages_are_cached, setup, teardown),
        cmocka_unit_test_setup_teardown(a_query_that_needs_dirty_rows_does_not_flush_them, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_reader_is_neither_waited_for_nor_opened, setup, teardown),
        cmocka_unit_test_setup_teardown(orphan_data_needs_a_thread_that_may_block, setup, teardown),
        cmocka_unit_test_setup_teardown(a_cache_miss_loses_no_dirty_rows, setup, teardown),
        cmocka_unit_test_setup_teardown(a_held_writer_lock_gives_eagain, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
