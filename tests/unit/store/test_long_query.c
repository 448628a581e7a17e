/* SPDX-License-Identifier: MIT */
/* A query that blocks checkpoints yields, and still gives a whole result. */
#include "harness.h"

#include <stdio.h>
#include <unistd.h>

#include "store/long_query.h"
#include "store/store_state.h"
#include "store/tables/progress.h"

static uint64_t index_of(struct sql *sql)
{
    struct store_state state = {0};
    progress_load_state(sql, &state);
    return state.applied_index;
}

static void block_a_checkpoint(void)
{
    uint64_t count = checkpoint_blocked_count(store->checkpoint);
    assert_int_equal(do_put(STORE_ROOT_INO, "changed", "meanwhile"), 0);
    checkpoint_freed(store->checkpoint);
    while (checkpoint_blocked_count(store->checkpoint) == count)
        usleep(1000);
}

/* The first run reads until it has to yield. */
static bool is_first_run(struct sql *sql, unsigned *runs)
{
    if (++*runs > 1)
        return false;
    index_of(sql);
    block_a_checkpoint();
    while (sql->error == 0) {
        index_of(sql);
        usleep(10 * 1000);
    }
    assert_false(long_query_commit(sql));
    return true;
}

static int read_beside_checkpoints(struct sql *sql, void *runs)
{
    if (is_first_run(sql, runs))
        return 0;
    uint64_t index = store_applied_index(store);
    assert_int_equal(do_put(STORE_ROOT_INO, "changed", "again"), 0);
    assert_int_equal(store_sync(store), 0);
    assert_int_equal(index_of(sql), index);
    return -ENODATA;
}

static void it_starts_again_on_a_state_that_blocks_nothing(void **state)
{
    (void)state;
    unsigned runs = 0;
    assert_int_equal(long_query_run(store, read_beside_checkpoints, &runs), -ENODATA);
    assert_int_equal(runs, 2);
    assert_int_equal(store->copying, 0);
}

static int read_index(struct sql *sql, void *runs)
{
    if (!is_first_run(sql, runs))
        assert_int_equal(index_of(sql), store_applied_index(store));
    return 0;
}

static void it_succeeds_without_a_shadow(void **state)
{
    (void)state;
    unsigned runs = 0;
    char path[128];
    snprintf(path, sizeof(path), "%s/store.db-shadow", top);
    assert_int_equal(mkdir(path, 0700), 0);
    assert_int_equal(long_query_run(store, read_index, &runs), 0);
    assert_int_equal(runs, 2);
    assert_int_equal(rmdir(path), 0);
}

static int meet_an_installation(struct sql *sql, void *ctx)
{
    unsigned *runs = ctx;
    if (is_first_run(sql, runs))
        return 0;
    store->installing = *runs == 2;
    assert_int_equal(index_of(sql), *runs == 2 ? 0 : store_applied_index(store));
    store->installing = false;
    return 0;
}

static void it_leaves_the_shadow_for_an_installation(void **state)
{
    (void)state;
    unsigned runs = 0;
    assert_int_equal(long_query_run(store, meet_an_installation, &runs), 0);
    assert_int_equal(runs, 3);
}

static bool list_slowly(void *names, const char *name, size_t bytes, uint64_t cookie,
                        const struct store_attr *attr)
{
    (void)cookie;
    (void)attr;
    strncat(names, name, bytes);
    if (name[0] == 'a') {
        block_a_checkpoint();
        usleep(1100 * 1000); /* the query's patience */
    } else if (name[0] == 'b') {
        assert_int_equal(store_sync(store), 0);
    }
    return true;
}

static void a_directory_goes_on_in_a_new_transaction(void **state)
{
    (void)state;
    char names[8] = "";
    assert_int_equal(do_mkdir(STORE_ROOT_INO, "dir", root_user, 0755), 0);
    uint64_t dir = result.attr.ino;
    assert_int_equal(do_put(dir, "a", ""), 0);
    assert_int_equal(do_put(dir, "b", ""), 0);
    assert_int_equal(do_put(dir, "c", ""), 0);
    assert_int_equal(store_readdir(store, dir, 0, list_slowly, names), 0);
    assert_string_equal(names, "abc");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, harness_setup, harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_starts_again_on_a_state_that_blocks_nothing),
        TEST(it_succeeds_without_a_shadow),
        TEST(it_leaves_the_shadow_for_an_installation),
        TEST(a_directory_goes_on_in_a_new_transaction),
    };
    return cmocka_run_group_tests_name("long-query", tests, NULL, NULL);
}
