/* SPDX-License-Identifier: MIT */
/* Once a store's file is deleted or replaced, only the open descriptors lead to its state. */
#include "harness.h"

#include <stdio.h>
#include <unistd.h>

#include "store/scrub.h"
#include "store/snapshot/snapshot.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/sqlite/waiting.h"
#include "store/store_state.h"

static const atomic_bool never;

static void path_of(const char *name, char path[128])
{
    snprintf(path, 128, "%s/%s", top, name);
}

/* Once the loop has asked, a query that may wait tries to open a connection of its own. */
static void check_query(void)
{
    int error;
    uint64_t parent;
    waiting_forbid(true);
    struct sql *sql = readers_take(store->readers, &error);
    waiting_forbid(false);
    readers_give(store->readers, sql);
    assert_int_equal(store_parent(store, ino_of(STORE_ROOT_INO, "new"), &parent), 0);
    assert_int_equal(parent, STORE_ROOT_INO);
}

static void no_empty_wal_takes_the_place_of_a_deleted_one(void **state)
{
    (void)state;
    char wal[128];
    unsigned percent;
    struct snapshot taken;
    assert_int_equal(do_mkdir(STORE_ROOT_INO, "new", root_user, 0755), 0);
    path_of("store.db-wal", wal);
    assert_int_equal(unlink(wal), 0);
    check_query();
    store_scrub_cancel(store);
    assert_int_equal(store_scrub_step(store, 1000, &percent), -ENOENT);
    assert_int_equal(access(wal, F_OK), -1);
    assert_int_equal(snapshot_take(store, top, &never, &taken), 0);
    assert_int_equal(taken.index, store_applied_index(store));
}

static void another_database_is_neither_read_nor_copied(void **state)
{
    (void)state;
    char older[128];
    struct snapshot taken;
    assert_int_equal(snapshot_take(store, top, &never, &taken), 0);
    path_of(taken.name, older);
    assert_int_equal(do_mkdir(STORE_ROOT_INO, "new", root_user, 0755), 0);
    assert_int_equal(store_sync(store), 0);
    assert_int_equal(rename(older, store->path), 0);
    assert_int_equal(snapshot_take(store, top, &never, &taken), -ENOENT);
    check_query();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, harness_setup, harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(no_empty_wal_takes_the_place_of_a_deleted_one),
        TEST(another_database_is_neither_read_nor_copied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
