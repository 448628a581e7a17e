/* SPDX-License-Identifier: MIT */
/* What a command's events say, and that they know the paths of all that is there. */
#include "replica.h"

#include <limits.h>
#include <stdio.h>

#include "store/snapshot/install.h"

#define ROOT STORE_ROOT_INO

enum { MANY = 2500 }; /* names, more than are found at once */

static char said[2048];

/* The events of the last command, as "KIND PATH, KIND PATH"; they are freed. */
static const char *events_of(uint64_t node)
{
    static const char kinds[] = " CMADFTRS";
    size_t used = 0;
    said[0] = '\0';
    for (const struct store_event *e = result.events; e; e = e->next) {
        assert_int_equal(e->index, store_applied_index(store));
        assert_int_equal(e->node, node);
        used += (size_t)snprintf(said + used, sizeof(said) - used, "%s%c %s%s", used ? ", " : "",
                                 kinds[e->kind], e->path, e->is_dir ? "/" : "");
        if (e->dir_count)
            assert_int_equal(e->dirs[e->dir_count - 1], ROOT);
    }
    store_free_events(result.events);
    result.events = NULL;
    return said;
}

/* Of a command of session 1. */
static const char *events(void)
{
    return events_of(5);
}

/* One piece of the names. False: there are more. */
static bool notify_some(void)
{
    uint64_t from;
    assert_int_equal(store_start_events(store, &from), 0);
    assert_true(from <= store_applied_index(store) + 1);
    return from;
}

static void tell(void)
{
    while (!notify_some())
        continue;
}

static void events_are_off_by_default(void **state)
{
    (void)state;
    assert_int_equal(store_events_from(store), 0);
    assert_int_equal(do_put(ROOT, "key", "value"), 0);
    assert_null(result.events);
}

static void each_change(void **state)
{
    (void)state;
    assert_int_equal(do_mkdir(ROOT, "old", root_user, 0755), 0);
    uint64_t old = ino_of(ROOT, "old");
    assert_int_equal(do_put(old, "key", "value"), 0);
    uint64_t key = ino_of(old, "key");
    tell();
    assert_int_equal(do_write(key, 0, "v", 1, 0), 0);
    assert_string_equal(events(), "M /old/key");
    assert_int_equal(do_rename(ROOT, "old", ROOT, "new", 0, root_user), 0);
    assert_string_equal(events(), "F /old/, T /new/");
    assert_int_equal(do_write(key, 0, "v", 1, 0), 0);
    assert_string_equal(events(), "M /new/key");
    assert_int_equal(do_put(old, "other", "value"), 0);
    assert_string_equal(events(), "C /new/other");
    assert_int_equal(do_mkdir(old, "dir", root_user, 0755), 0);
    assert_string_equal(events(), "C /new/dir/");
    assert_int_equal(do_rename(old, "dir", old, "key", COMMAND_EXCHANGE, root_user), 0);
    assert_string_equal(events(), "F /new/dir/, T /new/key/, F /new/key, T /new/dir");
    assert_int_equal(do_rename(old, "dir", old, "dir", 0, root_user), 0);
    assert_string_equal(events(), "");
    assert_int_equal(apply((struct command){
                         .op = COMMAND_SETATTR, .ino = key, .set = COMMAND_SET_MODE, .mode = 0600}),
                     0);
    assert_string_equal(events(), "A /new/dir");
    struct command cut = {.op = COMMAND_SETATTR, .ino = key, .set = COMMAND_SET_SIZE};
    assert_int_equal(apply(cut), 0);
    assert_string_equal(events(), "M /new/dir");
    cut.if_version = 1; /* somebody has written since */
    assert_int_equal(apply(cut), 0);
    assert_string_equal(events(), "");
    assert_int_equal(
        apply((struct command){
            .op = COMMAND_SETATTR, .ino = ROOT, .set = COMMAND_SET_MODE, .mode = 0755}),
        0);
    assert_string_equal(events(), "A /");
    assert_int_equal(do_unlink(old, "dir", alice), -EACCES);
    assert_string_equal(events(), "");
    assert_int_equal(do_unlink(old, "dir", root_user), 0);
    assert_string_equal(events(), "D /new/dir");
    assert_int_equal(do_rmdir(old, "key", root_user), 0);
    assert_string_equal(events(), "D /new/key/");
}

static int do_link(uint64_t ino, const char *name)
{
    return apply((struct command){.op = COMMAND_LINK,
                                  .ino = ino,
                                  .parent = ROOT,
                                  .name = name,
                                  .name_bytes = (uint8_t)strlen(name)});
}

static void each_name(void **state)
{
    (void)state;
    char name[16];
    assert_int_equal(apply_config("members", 1), 0);
    assert_int_equal(do_put(ROOT, "b", "value"), 0);
    uint64_t ino = ino_of(ROOT, "b");
    tell();
    assert_int_equal(do_link(ino, "a"), 0);
    assert_string_equal(events(), "C /a");
    assert_int_equal(do_write(ino, 0, "v", 1, 0), 0);
    assert_string_equal(events(), "M /a, M /b");
    assert_int_equal(do_put(ROOT, "b", "value"), 0);
    assert_string_equal(events(), "M /a, M /b");
    assert_int_equal(do_unlink(ROOT, "a", root_user), 0);
    assert_string_equal(events(), "D /a");
    for (int i = 0; i < 100; i++) {
        snprintf(name, sizeof(name), "link%d", i);
        assert_int_equal(do_link(ino, name), 0);
        events();
    }
    assert_int_equal(do_write(ino, 0, "v", 1, 0), 0);
    assert_int_equal(strlen(events()), strlen("M /b, M /link0") + 14 * strlen(", M /link10") - 2);
}

/* Each of its names has an event, without an author. */
static void a_file_that_expires(void **state)
{
    (void)state;
    static const char ttl[] = "user.raftfs.ttl";
    assert_int_equal(apply_config("members", 1), 0);
    assert_int_equal(do_mkdir(ROOT, "dir", root_user, 0755), 0);
    assert_int_equal(do_put(ino_of(ROOT, "dir"), "key", "value"), 0);
    uint64_t ino = ino_of(ino_of(ROOT, "dir"), "key");
    tell();
    assert_int_equal(do_link(ino, "link"), 0);
    assert_string_equal(events(), "C /link");
    struct command command = {.op = COMMAND_SETXATTR,
                              .ino = ino,
                              .attribute = ttl,
                              .attribute_bytes = sizeof(ttl) - 1,
                              .data = "1s",
                              .data_bytes = 2};
    assert_int_equal(apply(command), 0);
    assert_string_equal(events(), "A /link, A /dir/key");
    uint64_t changed = store_applied_index(store);
    command = (struct command){.op = COMMAND_EXPIRE, .ino = ino, .if_version = changed - 1};
    assert_int_equal(apply(command), 0);
    assert_string_equal(events_of(0), "");
    command.if_version = changed;
    assert_int_equal(apply(command), 0);
    assert_string_equal(events_of(0), "D /link, D /dir/key");
}

static const char *name_of(int i)
{
    static char name[16];
    snprintf(name, sizeof(name), "key%04d", i);
    return name;
}

/* Also those that come, go and move while some have been found and others have not. */
static void all_names_are_found(void **state)
{
    (void)state;
    for (int i = 0; i < MANY; i++)
        assert_int_equal(do_put(ROOT, name_of(i), "value"), 0);
    assert_false(notify_some());
    for (int i = 0; i < MANY; i += MANY - 1) { /* one has been found, the other has not */
        assert_int_equal(do_put(ROOT, "tmp", "value"), 0);
        assert_int_equal(do_rename(ROOT, "tmp", ROOT, name_of(i), 0, root_user), 0);
        assert_int_equal(do_unlink(ROOT, name_of(i), root_user), 0);
        assert_int_equal(do_put(ROOT, name_of(i), "value"), 0);
        assert_null(result.events);
    }
    char found[16];
    snprintf(found, sizeof(found), "%s", name_of(1));
    const char *other = name_of(MANY - 2);
    assert_int_equal(do_rename(ROOT, found, ROOT, other, COMMAND_EXCHANGE, root_user), 0);
    tell();
    for (int i = 0; i < MANY; i++) {
        char expected[24];
        snprintf(expected, sizeof(expected), "M /%s", name_of(i));
        assert_int_equal(do_write(ino_of(ROOT, name_of(i)), 0, "v", 1, 0), 0);
        assert_string_equal(events(), expected);
    }
}

/* No program could say it in one system call: it has no event, and is no trouble. */
static void a_path_that_is_too_long(void **state)
{
    (void)state;
    char name[201];
    uint64_t dir = ROOT;
    memset(name, 'x', 200);
    name[200] = '\0';
    tell();
    for (int depth = 1; depth <= 25; depth++) {
        assert_int_equal(do_mkdir(dir, name, root_user, 0755), 0);
        dir = ino_of(dir, name);
        bool told = result.events != NULL;
        store_free_events(result.events);
        assert_int_equal(told, depth * 201 < PATH_MAX);
    }
    result.events = NULL;
}

static void events_stop_after_the_last_reader(void **state)
{
    (void)state;
    tell();
    store_end_events(store);
    tell(); /* a new reader arrives */
    assert_int_equal(store_save(store), 0);
    assert_int_equal(do_put(ROOT, "a", "value"), 0);
    assert_string_equal(events(), "C /a");
    store_end_events(store);
    assert_int_equal(store_save(store), 0);
    assert_int_equal(store_events_from(store), 0);
    assert_int_equal(do_rename(ROOT, "a", ROOT, "b", 0, root_user), 0);
    assert_null(result.events);
    tell();
    assert_int_equal(do_write(ino_of(ROOT, "b"), 0, "v", 1, 0), 0);
    assert_string_equal(events(), "M /b");
}

static void events_begin_after_the_last_change(void **state)
{
    (void)state;
    assert_int_equal(do_put(ROOT, "a", "value"), 0);
    assert_int_equal(do_write(ino_of(ROOT, "a"), 0, "v", 1, 0), 0);
    const uint64_t changed = store_applied_index(store);
    assert_int_equal(do_rename(ROOT, "absent", ROOT, "b", 0, root_user), -ENOENT);
    assert_false(store_continue_events(store, 1, changed));
    tell();
    assert_int_equal(store_events_from(store), changed + 1);
}

static int setup_replica(void **state)
{
    (void)state;
    return replica_setup(50, 100);
}

static void a_snapshot_brings_its_own_names(void **state)
{
    (void)state;
    uint64_t index, term;
    tell();
    assert_int_equal(store_install(store, replica.file, &index, &term), 0);
    assert_int_equal(store_events_from(store), 0);
    assert_int_equal(do_put(ROOT, "new2", "value"), 0);
    assert_null(result.events);
    tell();
    assert_int_equal(do_write(ino_of(ROOT, "new1"), 0, "v", 1, 0), 0);
    assert_string_equal(events(), "M /new1");
    assert_int_equal(do_put(ROOT, "gone", "value"), 0);
    assert_string_equal(events(), "C /gone");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(events_are_off_by_default, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(each_change, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(each_name, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(a_file_that_expires, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(all_names_are_found, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(a_path_that_is_too_long, harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(events_stop_after_the_last_reader, harness_setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(events_begin_after_the_last_change, harness_setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(a_snapshot_brings_its_own_names, setup_replica,
                                        replica_teardown),
    };
    return cmocka_run_group_tests_name("events", tests, NULL, NULL);
}
