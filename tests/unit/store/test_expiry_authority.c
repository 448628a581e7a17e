/* SPDX-License-Identifier: MIT */
/* Expiry deletes only files that the setter of the attribute could delete. */
#include "expiry_fixture.h"

static void setting_expiry_needs_the_right_to_delete(void **state)
{
    (void)state;
    do_mkdir(ROOT, "closed", root_user, 0755);
    do_create(result.attr.ino, "f", root_user, 0666);
    uint64_t ino = result.attr.ino;
    assert_int_equal(set_as(alice, ino, "user.other", "1"), 0);
    assert_int_equal(set_as(alice, ino, TTL, "1s"), -EACCES);
    assert_int_equal(set_as(alice, ino, LEASE, ""), -EACCES);
    do_mkdir(ROOT, "open", root_user, 0777);
    do_create(result.attr.ino, "f", alice, 0644);
    assert_int_equal(set_as(alice, result.attr.ino, TTL, "1s"), 0);
}

static void set_mode(uint64_t ino, unsigned mode)
{
    struct command c = {.op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE, .mode = mode};
    assert_int_equal(apply(c), 0);
}

static void expire_all(void)
{
    struct store_expired found;
    for (int i = 0; find(&found, 1); i++) {
        assert_true(i < 100);
        assert_int_equal(expire(&found), 0);
    }
}

static void end_first_lease(void)
{
    assert_int_equal(apply((struct command){.op = COMMAND_END_LEASE, .owner = 1, .ended = 1}), 0);
}

/* Alice sets the attribute on a shared directory, in which Bob works. */
static void check_authority(const char *name, const char *value, void (*fall_due)(void))
{
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, name, value), 0);
    uint64_t closed = make_dir(shared, "closed", bob, 0700);
    uint64_t closed_later = make_dir(shared, "closed later", bob, 0777);
    uint64_t opened_later = make_dir(shared, "opened later", bob, 0700);
    const uint64_t stay[] = {
        make_file(closed, "f", bob),
        make_file(make_dir(closed, "open within", bob, 0777), "f", bob),
        make_file(make_dir(shared, "read-only", bob, 0755), "f", bob),
        make_file(make_dir(shared, "sticky", bob, 01777), "f", bob),
        make_file(closed_later, "f", bob),
        make_file(shared, "moved", bob),
        make_file(shared, "linked", bob),
    };
    const uint64_t go[] = {make_file(shared, "f", bob), make_file(opened_later, "f", bob),
                           make_file(closed_later, "her own", alice)};
    set_mode(closed_later, 0700);
    set_mode(opened_later, 0777);
    assert_int_equal(do_rename(shared, "moved", closed, "moved", 0, bob), 0);
    struct command link = {.op = COMMAND_LINK,
                           .caller = bob,
                           .ino = stay[6],
                           .parent = closed,
                           .name = "l",
                           .name_bytes = 1};
    assert_int_equal(apply(link), 0);
    fall_due();
    for (size_t i = 0; i < sizeof(go) / sizeof(go[0]); i++)
        assert_false(exists(go[i]));
    for (size_t i = 0; i < sizeof(stay) / sizeof(stay[0]); i++) {
        assert_false(attr_of(stay[i]).has_xattrs);
        check_value(stay[i], name, NULL);
    }
    check_fingerprint();
}

static void a_ttl_deletes_only_what_its_setter_could(void **state)
{
    (void)state;
    check_authority(TTL, "1s", expire_all);
}

static void a_lease_deletes_only_what_its_setter_could(void **state)
{
    (void)state;
    check_authority(LEASE, "", end_first_lease);
}

static void the_last_setter_counts_and_is_hidden(void **state)
{
    (void)state;
    struct buf *names;
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    check_value(shared, "raftfs.setter." TTL, NULL);
    assert_int_equal(set(shared, "raftfs.setter." TTL, ""), -EOPNOTSUPP);
    assert_int_equal(store_listxattr(store, shared, true, &names), 0);
    assert_int_equal(names->bytes, sizeof(TTL));
    buf_unref(names);
    assert_int_equal(set(shared, TTL, "1s"), 0);
    uint64_t file = make_file(make_dir(shared, "closed", bob, 0700), "f", bob);
    expire_all();
    assert_false(exists(file));
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    assert_int_equal(apply(attribute(COMMAND_REMOVEXATTR, shared, TTL, "")), 0);
    assert_false(attr_of(shared).has_xattrs);
}

/* As in a container that has only this directory. */
static void a_setter_need_not_reach_its_directory_from_the_root(void **state)
{
    (void)state;
    assert_int_equal(apply_config("members", 2), 0);
    uint64_t volume = make_dir(make_dir(ROOT, "closed", root_user, 0700), "v", root_user, 0777);
    assert_int_equal(set_as(alice, volume, TTL, "1s"), 0);
    uint64_t file = make_file(volume, "f", bob);
    expire_all();
    assert_false(exists(file));
}

/* A member of the earlier release applies the same entries. */
static void no_setter_is_recorded_at_level_1(void **state)
{
    (void)state;
    uint64_t shared = make_dir(ROOT, "shared", root_user, 0777);
    assert_int_equal(set_as(alice, shared, TTL, "1s"), 0);
    uint64_t file = make_file(make_dir(shared, "closed", bob, 0700), "f", bob);
    expire_all();
    assert_false(exists(file));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        TEST(setting_expiry_needs_the_right_to_delete),
        TEST(a_ttl_deletes_only_what_its_setter_could),
        TEST(a_lease_deletes_only_what_its_setter_could),
        TEST(the_last_setter_counts_and_is_hidden),
        TEST(a_setter_need_not_reach_its_directory_from_the_root),
        TEST(no_setter_is_recorded_at_level_1),
    };
    return cmocka_run_group_tests_name("expiry_authority", tests, NULL, NULL);
}
