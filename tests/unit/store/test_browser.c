/* SPDX-License-Identifier: MIT */
/* Snapshot trees: found by time, queried like a store, and readable while a file is open. */
#include "harness.h"

#include <dirent.h>
#include <stdio.h>
#include <unistd.h>

#include "store/snapshot/browser.h"
#include "store/snapshot/snapshot_dir.h"

enum { LARGE_BYTES = 3 * STORE_CHUNK_BYTES + 17 };

static char dir[128], links[128];
static struct browser *browser;
static uint8_t large[LARGE_BYTES], got[LARGE_BYTES];

static int setup(void **state)
{
    static struct snapshot found[SNAPSHOT_MOST_LISTED];
    char why[STORE_WHY_BYTES];
    int error = harness_setup(state);
    snprintf(dir, sizeof(dir), "%s/snapshots", top);
    snprintf(links, sizeof(links), "%s/orphans", top);
    browser = browser_open(dir, links);
    return error ? error : snapshot_open_dir(dir, found, NULL, why);
}

static int teardown(void **state)
{
    browser_close(browser);
    return harness_teardown(state);
}

static void refresh(void)
{
    static struct snapshot all[SNAPSHOT_MOST_LISTED];
    int count = snapshot_list(dir, all, NULL);
    assert_true(count >= 0);
    browser_set(browser, all, count);
}

/* Takes one; its tree. */
static unsigned take(struct snapshot *out)
{
    static const atomic_bool never;
    char name[SNAPSHOT_TIME_BYTES];
    assert_int_equal(snapshot_take(store, dir, &never, out), 0);
    refresh();
    snapshot_time(out, name);
    int tree = browser_find(browser, name);
    assert_true(tree >= 0);
    return (unsigned)tree;
}

static void drop(const struct snapshot *s)
{
    char path[SNAPSHOT_PATH_BYTES];
    snapshot_path(path, dir, s->name);
    assert_int_equal(unlink(path), 0);
    refresh();
}

/* The status, and that the content is what was written there first. */
static int read_large(unsigned tree, uint64_t ino, bool held)
{
    size_t bytes;
    struct store *then;
    struct store_attr attr;
    int status = browser_begin(browser, tree, held, &then);
    if (status < 0)
        return status;
    assert_int_equal(store_read(then, ino, 0, sizeof(got), got, &bytes, &attr), 0);
    assert_int_equal(bytes, sizeof(large));
    assert_memory_equal(got, large, sizeof(large));
    browser_end(browser, tree);
    return 0;
}

static uint64_t put_large(uint8_t first)
{
    for (size_t i = 0; i < sizeof(large); i++)
        large[i] = (uint8_t)(first + i / 1000);
    assert_int_equal(do_put(STORE_ROOT_INO, "large", ""), 0);
    uint64_t ino = ino_of(STORE_ROOT_INO, "large");
    assert_int_equal(do_write(ino, 0, large, sizeof(large), 0), 0);
    return ino;
}

static void each_snapshot_shows_the_tree_of_its_time(void **state)
{
    (void)state;
    struct snapshot s[2];
    struct store *then;
    struct store_attr attr;
    uint64_t ino = put_large(1);
    unsigned first = take(&s[0]), tree;
    assert_int_equal(do_unlink(STORE_ROOT_INO, "large", root_user), 0);
    unsigned second = take(&s[1]); /* of the same second, and yet another name */
    assert_int_not_equal(first, second);
    assert_int_equal(read_large(first, ino, false), 0);
    assert_int_equal(browser_begin(browser, second, false, &then), 0);
    assert_int_equal(store_lookup(then, STORE_ROOT_INO, "large", 5, &attr), -ENOENT);
    assert_int_equal(store_getattr(then, ino, &attr), -ESTALE);
    browser_end(browser, second);
    char name[SNAPSHOT_TIME_BYTES];
    assert_true(browser_entry(browser, 1, name, &tree));
    assert_false(browser_entry(browser, 2, name, &tree));
    assert_int_equal(browser_find(browser, "2001-01-01T00:00:00Z"), -ENOENT);
}

static void an_open_file_outlives_its_snapshot(void **state)
{
    (void)state;
    struct snapshot s;
    uint64_t ino = put_large(1);
    unsigned tree = take(&s);
    browser_hold(browser, tree);
    assert_int_equal(read_large(tree, ino, false), 0);
    drop(&s);
    assert_int_equal(read_large(tree, ino, true), 0);
    assert_int_equal(read_large(tree, ino, false), -ESTALE);
    browser_release(browser, tree);
    assert_int_equal(read_large(tree, ino, true), -ESTALE);
}

/* The tree of one that is never opened, in place of the one before. */
static unsigned show(uint64_t index)
{
    char name[SNAPSHOT_TIME_BYTES];
    const struct snapshot s = {.index = index, .id = index, .name = "none"};
    browser_set(browser, &s, 1);
    snapshot_time(&s, name);
    return (unsigned)browser_find(browser, name);
}

static void a_number_stays_while_the_kernel_knows_it(void **state)
{
    (void)state;
    unsigned known = show(1), again = 0;
    browser_add_lookups(browser, known, 3);
    for (unsigned i = 2; i < 3 * BROWSER_TREES; i++)
        assert_int_not_equal(show(i), known);
    browser_add_lookups(browser, known, -3);
    for (unsigned i = 0; i < BROWSER_TREES; i++)
        again += show(1000 + i) == known;
    assert_int_equal(again, 1);
}

static int count_descriptors(void)
{
    int count = 0;
    DIR *d = opendir("/proc/self/fd");
    assert_non_null(d);
    while (readdir(d))
        count++;
    closedir(d);
    return count;
}

static void few_are_open_at_once(void **state)
{
    (void)state;
    enum { MANY = 3 * BROWSER_IDLE };
    struct snapshot s[MANY];
    unsigned trees[MANY];
    uint64_t ino = put_large(1);
    for (int i = 0; i < MANY; i++) {
        do_put(STORE_ROOT_INO, "key", "value");
        trees[i] = take(&s[i]);
    }
    int before = count_descriptors();
    browser_hold(browser, trees[0]);
    for (int round = 0; round < 2; round++)
        for (int i = 0; i < MANY; i++)
            assert_int_equal(read_large(trees[i], ino, false), 0);
    assert_int_equal(count_descriptors(), before + BROWSER_IDLE + 1);
    refresh(); /* closes what nobody uses */
    assert_int_equal(count_descriptors(), before + 1);
    drop(&s[0]);
    assert_int_equal(read_large(trees[0], ino, true), 0);
    browser_release(browser, trees[0]);
    assert_int_equal(count_descriptors(), before);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_snapshot_shows_the_tree_of_its_time, setup, teardown),
        cmocka_unit_test_setup_teardown(an_open_file_outlives_its_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(a_number_stays_while_the_kernel_knows_it, setup, teardown),
        cmocka_unit_test_setup_teardown(few_are_open_at_once, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
