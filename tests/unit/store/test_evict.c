/* SPDX-License-Identifier: MIT */
/* Content is evicted for a snapshot only if that helps, and is never read as other data. */
#include "replica.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/snapshot/evict.h"
#include "store/snapshot/install.h"

enum { MIB = 1024 * 1024, BIG_MIB = 16 };

static const atomic_bool never;
static uint64_t big;

static int setup(void **state)
{
    static const char piece[MIB / 2] = "big";
    (void)state;
    assert_int_equal(replica_setup(50, 100), 0);
    assert_int_equal(apply_config("members", 1), 0);
    assert_int_equal(do_put(STORE_ROOT_INO, "big", ""), 0);
    big = ino_of(STORE_ROOT_INO, "big");
    for (uint64_t i = 0; i < 2 * BIG_MIB; i++)
        assert_int_equal(do_write(big, i * sizeof(piece), piece, sizeof(piece), 0), 0);
    return 0;
}

static int read_big(void)
{
    char out[16];
    size_t got;
    struct store_attr attr;
    return store_read(store, big, 0, sizeof(out), out, &got, &attr);
}

static void nothing_is_evicted_unless_needed_and_sufficient(void **state)
{
    (void)state;
    assert_int_equal(store_evict(store, MIB, 10 * MIB), 0);
    assert_int_equal(store_evict(store, BIG_MIB / 2 * MIB, 0), -EFBIG);
    open_ino = big;
    assert_int_equal(store_evict(store, MIB, 0), -EFBIG);
    open_ino = 0;
    assert_false(store_has_evicted(store));
    assert_int_equal(read_big(), 0);
}

static void the_space_goes_to_the_snapshot(void **state)
{
    (void)state;
    uint64_t index, term;
    assert_int_equal(store_evict(store, MIB, 0), 0);
    assert_true(store_has_evicted(store));
    assert_int_equal(store_free_bytes(store), 0);
    assert_string_equal(content_of(ino_of(STORE_ROOT_INO, "kept")), "before");
    assert_int_equal(store_install(store, replica.file, &index, &term), 0);
    assert_false(store_has_evicted(store));
    harness_reopen();
    assert_true(store_free_bytes(store) > 0);
    replica_check_new();
}

static void evicted_content_is_not_read_copied_or_counted_again(void **state)
{
    (void)state;
    struct snapshot taken;
    assert_int_equal(store_evict(store, MIB, 0), 0);
    assert_int_equal(read_big(), -EUCLEAN);
    harness_reopen();
    assert_int_equal(read_big(), -EUCLEAN);
    assert_true(store_has_evicted(store));
    assert_int_equal(snapshot_take(store, replica.dir, &never, &taken), -ENOSPC);
    assert_int_equal(store_evict(store, MIB, 0), -EFBIG);
}

/* The page is one of "big", which is nearly all of the store. */
static void a_bad_page_does_not_end_the_eviction(void **state)
{
    (void)state;
    char path[REPLICA_PATH_BYTES];
    store_close(store);
    snprintf(path, sizeof(path), "%s/store.db", top);
    int fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, "bad", 3, 2 * MIB + 100), 3);
    close(fd);
    replica_open(top);
    uint64_t stored_bytes = store_stored_bytes(store);
    assert_int_equal(store_evict(store, MIB, 0), 0);
    harness_reopen();
    assert_in_range(stored_bytes - store_stored_bytes(store), 10 * MIB, (BIG_MIB - 1) * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, replica_teardown)
        T(nothing_is_evicted_unless_needed_and_sufficient),
        T(the_space_goes_to_the_snapshot),
        T(a_bad_page_does_not_end_the_eviction),
        T(evicted_content_is_not_read_copied_or_counted_again),
    };
    return cmocka_run_group_tests_name("evict", tests, NULL, NULL);
}
