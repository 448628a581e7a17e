/* SPDX-License-Identifier: MIT */
/* How long the kernel may keep an answer in a cached volume. The test moves the clock. */
#include <linux/fuse.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "bare_mount.h"
#include "base/memory.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/late_names.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/rename_race.h"
#include "fuse/cache/rename_source.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"

enum { INDEX = 50 };

static const uint64_t dir = UINT64_C(1) << 32 | 1, file = UINT64_C(1) << 32 | 2;
static const uint64_t subdir = UINT64_C(1) << 32 | 3, inner = UINT64_C(1) << 32 | 4;
static struct mount *m;
static struct kernel_cache *cache;
static uint64_t now_ms;

int __wrap_clock_gettime(clockid_t clock, struct timespec *time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = (struct timespec){(time_t)(now_ms / 1000), (long)(now_ms % 1000) * 1000 * 1000};
    return 0;
}

/* There is no kernel to send an invalidation to. */
int __wrap_fuse_session_fd(struct fuse_session *session);
int __wrap_fuse_session_fd(struct fuse_session *)
{
    return -1;
}

static int setup(void **state)
{
    (void)state;
    const struct kernel_volume volume = {.id = 1, .is_cached = true};
    now_ms = 100000;
    m = bare_mount_new();
    map_init(&m->files->inodes);
    epoch_init(m->epoch);
    cache = &m->cache->notifier.cache;
    notify_init(m, false);
    kernel_cache_add(cache, dir, true, (struct kernel_name){STORE_ROOT_INO, "dir"});
    kernel_cache_add(cache, file, false, (struct kernel_name){dir, "file"});
    kernel_cache_add(cache, subdir, true, (struct kernel_name){dir, "subdir"});
    kernel_cache_add(cache, inner, false, (struct kernel_name){subdir, "inner"});
    for (uint64_t nodeid = dir; nodeid <= inner; nodeid++)
        kernel_cache_set_volume(cache, nodeid, volume);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    notify_free(m);
    epoch_free(m->epoch);
    map_close(&m->files->inodes);
    memory_free(m);
    return 0;
}

static struct request arrive(uint32_t opcode, uint64_t nodeid)
{
    return (struct request){.mount = m,
                            .opcode = opcode,
                            .nodeid = nodeid,
                            .caller = 1,
                            .since_us = now_ms * 1000,
                            .caching.cached_at = INDEX,
                            .result.attr = {.ino = file, .mode = S_IFREG | 0644, .nlink = 1}};
}

static long to_ms(double seconds)
{
    return (long)(seconds * 1000 + 0.5); /* NOLINT(bugprone-incorrect-roundings): never negative */
}

static long name_ms(const struct request *lookup)
{
    return to_ms(notify_entry_timeout(lookup, "file", file, S_IFREG));
}

/* Returns the name's timeout. */
static long look_up(uint64_t parent, const char *name, uint64_t nodeid, uint32_t mode)
{
    const struct request lookup = arrive(FUSE_LOOKUP, parent);
    return to_ms(notify_entry_timeout(&lookup, name, nodeid, mode));
}

static void remove_elsewhere(uint64_t parent, const char *name, uint64_t ino, uint32_t mode,
                             uint64_t index)
{
    struct store_change change = {.kind = STORE_CHANGE_UNLINK,
                                  .index = index,
                                  .ino = ino,
                                  .name.dir = parent,
                                  .attr.mode = mode};
    snprintf(change.name.text, sizeof(change.name.text), "%s", name);
    cached_note_change(cache, &change);
}

static void unlink_elsewhere(uint64_t index)
{
    remove_elsewhere(dir, "unknown", inner + 1, S_IFREG, index);
}

static bool walks_again(uint64_t nodeid)
{
    const struct request open = arrive(FUSE_OPEN, nodeid);
    return cached_may_mislead(&open);
}

/* The answer may be as old as the request, and nothing may be stale for longer than a second. */
static void a_delayed_reply_lasts_for_the_rest_of_its_second(void **state)
{
    (void)state;
    static const struct {
        unsigned delay_ms, left_ms;
    } cases[] = {{0, 1000}, {400, 600}, {999, 1}, {1000, 0}, {1001, 0}, {60000, 0}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct request lookup = arrive(FUSE_LOOKUP, dir);
        const struct request getattr = arrive(FUSE_GETATTR, file);
        now_ms += cases[i].delay_ms;
        assert_int_equal(name_ms(&lookup), cases[i].left_ms);
        assert_int_equal(to_ms(notify_attr_timeout(&getattr)), cases[i].left_ms);
    }
}

static void a_name_is_not_kept_if_a_removal_has_overtaken_its_reply(void **state)
{
    (void)state;
    const struct request lookup = arrive(FUSE_LOOKUP, dir);
    unlink_elsewhere(INDEX);
    assert_int_equal(name_ms(&lookup), 1000);
    unlink_elsewhere(INDEX + 1);
    assert_int_equal(name_ms(&lookup), 0);
}

/* The kernel rounds a timeout up, and a request may wait in the daemon. */
static void an_open_walks_again_if_it_came_within_a_second_of_a_change(void **state)
{
    (void)state;
    const struct request unchanged = arrive(FUSE_OPEN, file);
    assert_false(cached_may_mislead(&unchanged));
    look_up(dir, "file", file, S_IFREG);
    remove_elsewhere(dir, "file", file, S_IFREG, INDEX + 1);
    now_ms += 1010;
    const struct request early = arrive(FUSE_OPEN, file);
    now_ms += 1000;
    const struct request late = arrive(FUSE_OPEN, file);
    assert_true(cached_may_mislead(&early));
    assert_false(cached_may_mislead(&late));
}

static void only_an_open_beneath_a_cached_name_walks_again(void **state)
{
    (void)state;
    remove_elsewhere(dir, "subdir", subdir, S_IFDIR, INDEX);
    assert_false(walks_again(inner));
    now_ms += 10000;
    assert_int_equal(look_up(dir, "subdir", subdir, S_IFDIR), 1000);
    remove_elsewhere(dir, "subdir", subdir, S_IFDIR, INDEX);
    assert_true(walks_again(subdir));
    assert_true(walks_again(inner));
    assert_false(walks_again(file));
}

/* As releases/1/config may be a link to ../../shared/config. */
static void a_link_beneath_a_removed_name_may_have_led_anywhere(void **state)
{
    (void)state;
    look_up(dir, "subdir", subdir, S_IFDIR);
    remove_elsewhere(dir, "subdir", subdir, S_IFDIR, INDEX);
    look_up(subdir, "inner", inner, S_IFLNK);
    assert_true(walks_again(file));
    now_ms += 10000;
    assert_false(walks_again(file));
    look_up(dir, "subdir", subdir, S_IFDIR);
    remove_elsewhere(dir, "subdir", subdir, S_IFDIR, INDEX);
    assert_true(walks_again(file));
}

static void names_that_others_remove_are_not_kept_for_a_while(void **state)
{
    (void)state;
    remove_elsewhere(dir, "subdir", subdir, S_IFDIR, INDEX);
    assert_int_equal(look_up(dir, "subdir", subdir, S_IFDIR), 0);
    assert_int_equal(look_up(dir, "file", file, S_IFREG), 1000);
    now_ms += 10000;
    remove_elsewhere(dir, "file", file, S_IFREG, INDEX);
    assert_int_equal(look_up(dir, "file", file, S_IFREG), 0);
    assert_int_equal(look_up(dir, "subdir", subdir, S_IFDIR), 1000);
    assert_int_equal(look_up(subdir, "inner", inner, S_IFREG), 1000);
    now_ms += 10000;
    assert_int_equal(look_up(dir, "file", file, S_IFREG), 1000);
}

static void no_name_is_kept_while_invalidations_are_stuck(void **state)
{
    (void)state;
    const struct invalidation item = {.nodeid = subdir, .expires_us = (now_ms + 2000) * 1000};
    m->cache->notifier.names.busy = true;
    watchdog_notify_begin(&m->requests->watchdog, WATCHDOG_NAMES);
    now_ms += 500;
    assert_int_equal(look_up(dir, "file", file, S_IFREG), 1000);
    cached_note_invalidation(&m->cache->notifier, &item);
    assert_int_equal(look_up(dir, "file", file, S_IFREG), 0);
}

/* RENAME_EXCHANGE of two cached names of one inode would send no request. */
static void a_new_name_is_not_kept_beside_the_old_one(void **state)
{
    (void)state;
    const struct store_change move = {.kind = STORE_CHANGE_MOVE,
                                      .ino = file,
                                      .from = {.dir = dir, .text = "file"},
                                      .name = {.dir = subdir, .text = "moved"}};
    look_up(dir, "file", file, S_IFREG);
    rename_source_note_change(cache, &move);
    kernel_cache_add(cache, file, false, (struct kernel_name){subdir, "moved"});
    assert_int_equal(look_up(subdir, "moved", file, S_IFREG), 0);
    now_ms += 10000;
    assert_int_equal(look_up(subdir, "moved", file, S_IFREG), 1000);
}

static void add_links(int first, int count)
{
    for (int i = first; i < first + count; i++) {
        char text[16];
        snprintf(text, sizeof(text), "%d", i);
        kernel_cache_add(cache, file, false, (struct kernel_name){dir, text});
    }
}

struct visits {
    const char *wanted;
    int count;
    bool has_wanted;
};

static void visit(void *ctx, struct kernel_name name, struct kernel_name_state *)
{
    struct visits *v = ctx;
    v->count++;
    v->has_wanted |= strcmp(name.text, v->wanted) == 0;
}

static bool is_visited(const char *text)
{
    struct visits v = {.wanted = text};
    kernel_cache_each_name(cache, file, visit, &v);
    assert_in_range(v.count, 1, 2 * KERNEL_RECENT_NAMES + 1);
    return v.has_wanted;
}

static void of_many_links_those_in_use_are_visited(void **state)
{
    (void)state;
    add_links(0, 1000);
    assert_false(is_visited("500"));
    add_links(500, 1);
    assert_true(is_visited("500"));
    notify_begin_change(m, (struct kernel_name){dir, "400"});
    add_links(400, 1);
    add_links(1000, 100);
    assert_true(is_visited("400"));
}

static void assert_visited_behind_other_links(const char *text)
{
    struct visits v = {.wanted = text};
    add_links(1000, 100);
    kernel_cache_each_name(cache, file, visit, &v);
    assert_true(v.has_wanted);
}

static void a_name_that_has_gone_before_its_first_reply_is_visited(void **state)
{
    (void)state;
    const struct store_change move = {.kind = STORE_CHANGE_MOVE,
                                      .ino = file,
                                      .from = {.dir = dir, .text = "500"},
                                      .name = {.dir = subdir, .text = "moved"}};
    add_links(0, 100);
    rename_source_note_change(cache, &move);
    add_links(500, 1);
    look_up(dir, "500", file, S_IFREG);
    assert_visited_behind_other_links("500");
}

static void after_a_snapshot_all_names_are_visited(void **state)
{
    (void)state;
    add_links(0, 100);
    kernel_cache_suspect_all(cache);
    assert_visited_behind_other_links("50");
}

static void an_old_name_is_found_among_many_links(void **state)
{
    (void)state;
    const struct store_change move = {.kind = STORE_CHANGE_MOVE,
                                      .ino = file,
                                      .from = {.dir = dir, .text = "500"},
                                      .name = {.dir = subdir, .text = "moved"}};
    add_links(0, 1000);
    assert_int_equal(look_up(dir, "500", file, S_IFREG), 1000);
    rename_source_note_change(cache, &move);
    for (int i = 0; i < 100; i++) {
        struct store_change removal = {.kind = STORE_CHANGE_UNLINK, .ino = file, .name.dir = dir};
        snprintf(removal.name.text, sizeof(removal.name.text), "%d", i);
        rename_source_note_change(cache, &removal);
    }
    add_links(1000, 100);
    kernel_cache_add(cache, file, false, (struct kernel_name){subdir, "moved"});
    assert_int_equal(look_up(subdir, "moved", file, S_IFREG), 0);
}

static void an_old_name_is_found_while_earlier_ones_are_invalidated(void **state)
{
    (void)state;
    enum { REMOVED = 2 * KERNEL_RECENT_NAMES };
    struct store_change removals[REMOVED];
    const struct store_change move = {.kind = STORE_CHANGE_MOVE,
                                      .ino = file,
                                      .from = {.dir = dir, .text = "50"},
                                      .name = {.dir = subdir, .text = "moved"}};
    add_links(0, 100);
    assert_int_equal(look_up(dir, "50", file, S_IFREG), 1000);
    for (int i = 0; i < REMOVED; i++) {
        removals[i] =
            (struct store_change){.kind = STORE_CHANGE_UNLINK, .ino = file, .name.dir = dir};
        snprintf(removals[i].name.text, sizeof(removals[i].name.text), "%d", i);
        rename_source_note_change(cache, &removals[i]);
    }
    rename_source_note_change(cache, &move);
    for (int i = 0; i < REMOVED; i++) {
        rename_source_note_visible(cache, &removals[i]);
        late_names_invalidate(m, (struct kernel_name){dir, removals[i].name.text}, false);
    }
    kernel_cache_add(cache, file, false, (struct kernel_name){subdir, "moved"});
    assert_int_equal(look_up(subdir, "moved", file, S_IFREG), 0);
}

/* No thread runs here, as if a busy directory held it up. */
static void names_to_drop_do_not_outgrow_the_kernels_cache(void **state)
{
    (void)state;
    const struct map *dropped = &m->cache->notifier.dropped;
    for (uint64_t ino = inner + 1; ino < inner + 1000; ino++) {
        kernel_cache_add(cache, ino, false, (struct kernel_name){dir, "temporary"});
        notify_drop_names(m, ino);
        notify_drop_names(m, ino);
        assert_int_equal(dropped->count, 1);
        notify_forgotten(m, ino, 1);
        notify_drop_names(m, ino);
        assert_int_equal(dropped->count, 0);
    }
}

/* A thread has been told ESTALE. Its walk: `-` finds nothing, `g` checks the directory. */
static bool counts_as_repeated(const char *steps)
{
    struct walk *looked = &m->requests->looked;
    last_walk_note(&m->requests->retried, 1, inner);
    for (const char *step = steps;; step++) {
        struct request r = arrive(*step == 'g' ? FUSE_GETATTR : FUSE_LOOKUP, dir);
        snprintf(r.name, sizeof(r.name), "file");
        r.just_looked = last_walk_take(looked, r.caller);
        if (*step == '-') {
            revocation_found_nothing(&r);
        } else if (*step == 'g') {
            revocation_begin_getattr(&r);
        } else {
            revocation_looked_up(&r);
            r.nodeid = file;
            return request_take_stale(&r);
        }
    }
}

static void a_repeated_walk_may_miss_its_name_several_times(void **state)
{
    (void)state;
    assert_true(counts_as_repeated("-"));
    assert_true(counts_as_repeated("-g"));
    assert_true(counts_as_repeated("--g"));
    assert_true(counts_as_repeated("---g"));
    assert_false(counts_as_repeated("-g-")); /* that call has failed, and this is another */
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_delayed_reply_lasts_for_the_rest_of_its_second),
        TEST(a_name_is_not_kept_if_a_removal_has_overtaken_its_reply),
        TEST(an_open_walks_again_if_it_came_within_a_second_of_a_change),
        TEST(only_an_open_beneath_a_cached_name_walks_again),
        TEST(a_link_beneath_a_removed_name_may_have_led_anywhere),
        TEST(names_that_others_remove_are_not_kept_for_a_while),
        TEST(no_name_is_kept_while_invalidations_are_stuck),
        TEST(a_new_name_is_not_kept_beside_the_old_one),
        TEST(of_many_links_those_in_use_are_visited),
        TEST(a_name_that_has_gone_before_its_first_reply_is_visited),
        TEST(after_a_snapshot_all_names_are_visited),
        TEST(an_old_name_is_found_among_many_links),
        TEST(an_old_name_is_found_while_earlier_ones_are_invalidated),
        TEST(names_to_drop_do_not_outgrow_the_kernels_cache),
        TEST(a_repeated_walk_may_miss_its_name_several_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
