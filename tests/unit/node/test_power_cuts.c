/* SPDX-License-Identifier: MIT */
/*
 * The files that say who a node is, after a crash at each step of a change: they have the old state
 * or the new, and the new one once the call has returned.
 */
#include <fcntl.h>
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "../store/disk.h"
#include "disk/file.h"
#include "node/identity/datadir.h"
#include "node/identity/gaps.h"

static char top[64], data[PATH_MAX], image[PATH_MAX], why[DATADIR_WHY_BYTES];
static struct datadir dir, before;

static const char *path_of(const char *parent, const char *name)
{
    static char path[PATH_MAX];
    file_join(parent, name, path);
    return path;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

static int remove_tree(const char *path)
{
    return nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static int open_joining(struct datadir *opened, const char *path)
{
    return datadir_open(opened, path, "node1", "127.0.0.1:8001", true, why);
}

static int setup(void **state)
{
    (void)state;
    snprintf(top, sizeof(top), "/tmp/raftfs-power-cuts-XXXXXX");
    if (!mkdtemp(top))
        return -1;
    file_join(top, "data", data);
    file_join(top, "image", image);
    return open_joining(&dir, data);
}

static int teardown(void **state)
{
    (void)state;
    disk_stop();
    disk_forget();
    datadir_close(&dir);
    return remove_tree(top);
}

static void record(void)
{
    before = dir;
    disk_record(data);
}

/* `is_new` judges what a start finds, and itself asserts that anything else is the old state. */
static void check_crashes(bool (*is_new)(const struct datadir *found))
{
    disk_stop();
    for (unsigned steps = 0; steps <= disk_steps(); steps++) {
        for (enum disk_crash crash = 0; crash < DISK_CRASHES; crash++) {
            struct datadir found;
            assert_int_equal(mkdir(image, 0700), 0);
            assert_int_equal(mkdir(path_of(image, "corrupt-1"), 0700), 0); /* images have none */
            disk_image(steps, crash, image);
            if (datadir_open_existing(&found, image, "node1", why) < 0)
                fail_msg("after %u steps and crash %d: %s", steps, crash, why);
            const bool changed = is_new(&found);
            datadir_close(&found);
            assert_int_equal(remove_tree(image), 0);
            if (steps == 0)
                assert_false(changed);
            if (steps == disk_steps() && !changed)
                fail_msg("crash %d undoes a change that has returned", crash);
        }
    }
}

static bool is_member(const struct datadir *found)
{
    const struct datadir *expected = found->state == DATADIR_MEMBER ? &dir : &before;
    assert_int_equal(found->identity.id, expected->identity.id);
    assert_int_equal(found->identity.cluster, expected->identity.cluster);
    assert_string_equal(found->peers, expected->peers);
    return expected == &dir;
}

static void a_saved_identity_lasts(void **state)
{
    (void)state;
    record();
    dir.state = DATADIR_MEMBER;
    dir.identity.cluster = 7;
    for (int i = 0; i < 1500; i++) /* several sectors */
        dir.peers[i] = 'p';
    assert_int_equal(datadir_save(&dir), 0);
    check_crashes(is_member);
}

static bool has_boot_id(const struct datadir *found)
{
    assert_true(found->boot == before.boot || found->boot == dir.start);
    return found->boot == dir.start;
}

static void a_boot_id_lasts(void **state)
{
    (void)state;
    record();
    assert_int_equal(datadir_record_boot_id(&dir), 0);
    check_crashes(has_boot_id);
}

static void a_boot_id_lasts_on_a_full_disk(void **state)
{
    (void)state;
    record();
    assert_int_equal(symlink("/dev/full", path_of(data, "identity.new")), 0);
    assert_int_equal(datadir_record_boot_id(&dir), 0);
    check_crashes(has_boot_id);
}

static void start_over(void)
{
    char aside[DATADIR_PATH_BYTES];
    assert_int_equal(datadir_start_over(&dir, datadir_draw(), 7, "corrupt", aside), 0);
}

/* The old incarnation may have voted, so only the new one may get an empty log. */
static bool has_started_over(const struct datadir *found)
{
    const bool is_new = found->identity.id == dir.identity.id;
    const bool has_store = access(path_of(image, "store.db"), F_OK) == 0;
    assert_true(is_new || found->identity.id == before.identity.id);
    assert_int_equal(datadir_is_unmade(found), is_new);
    assert_false(is_new && has_store);
    assert_true(has_store || access(path_of(image, "corrupt-1/store.db"), F_OK) == 0);
    return is_new;
}

static void starting_over_lasts(void **state)
{
    (void)state;
    dir.state = DATADIR_MEMBER;
    dir.identity.cluster = 7;
    assert_int_equal(datadir_save(&dir), 0);
    assert_int_equal(file_replace(data, "store.db", "old", 3), 0);
    record();
    start_over();
    check_crashes(has_started_over);
}

static bool is_made(const struct datadir *found)
{
    return !datadir_is_unmade(found);
}

static void a_log_that_is_in_use_is_never_made_again(void **state)
{
    (void)state;
    start_over();
    record();
    assert_int_equal(datadir_note_made(&dir), 0);
    check_crashes(is_made);
}

static bool has_gap(const struct datadir *found)
{
    struct gaps gaps;
    assert_int_equal(gaps_load(&gaps, image, found->identity.id), 0);
    assert_false(gaps_contain(&gaps, 20));
    return gaps_contain(&gaps, 25);
}

static void a_further_gap_lasts(void **state)
{
    (void)state;
    struct gaps gaps = {.incarnation = dir.identity.id};
    gaps_add(&gaps, 10, 20);
    gaps_save(&gaps, data);
    record();
    gaps_add(&gaps, 20, 30);
    gaps_save(&gaps, data);
    check_crashes(has_gap);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_saved_identity_lasts),
        TEST(a_boot_id_lasts),
        TEST(a_boot_id_lasts_on_a_full_disk),
        TEST(starting_over_lasts),
        TEST(a_log_that_is_in_use_is_never_made_again),
        TEST(a_further_gap_lasts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
