/* SPDX-License-Identifier: MIT */
/* Ephemeral files (user.raftfs.lease) are deleted when their node's lock lease ends. */
#include "expiry_fixture.h"

static uint64_t other_session;
static uint64_t next_seq;

static void open_other_session(uint64_t boot)
{
    apply_as_is(
        &(struct command){.op = COMMAND_SESSION, .incarnation = INCARNATION + 1, .boot = boot});
    other_session = result.session;
    next_seq = 1;
}

static int apply_there(struct command c)
{
    c.session = other_session;
    c.seq = c.lowest_awaited = next_seq++;
    return apply_as_is(&c);
}

static uint64_t create_there(uint64_t dir, const char *name)
{
    struct command create = {.op = COMMAND_CREATE,
                             .parent = dir,
                             .name = name,
                             .name_bytes = (uint8_t)strlen(name),
                             .ino = (other_session << 32) + next_seq};
    assert_int_equal(apply_there(create), 0);
    return result.attr.ino;
}

static uint64_t leased_directory(void)
{
    do_mkdir(ROOT, "services", root_user, 0777);
    uint64_t dir = result.attr.ino;
    assert_int_equal(set(dir, LEASE, ""), 0);
    return dir;
}

static int end_lease(uint64_t number)
{
    return apply(
        (struct command){.op = COMMAND_END_LEASE, .owner = other_session, .ended = number});
}

static uint32_t count_holders(void)
{
    uint32_t count;
    struct store_holder holders[4];
    assert_int_equal(store_save(store), 0);
    assert_int_equal(store_lock_holders(store, holders, 4, &count), 0);
    return count;
}

static void a_file_is_deleted_with_the_node_that_made_it(void **state)
{
    (void)state;
    open_other_session(1);
    uint64_t dir = leased_directory();
    do_put(dir, "here", "");
    uint64_t here = result.attr.ino, there = create_there(dir, "there");
    assert_int_equal(count_holders(), 2);
    assert_int_equal(end_lease(1), 0);
    assert_int_equal(result.ended_session, other_session);
    assert_int_equal(count_holders(), 1);
    assert_true(exists(here) && !exists(there) && exists(dir));

    uint64_t again = create_there(dir, "there");
    assert_int_equal(end_lease(1), 0); /* the one before */
    assert_true(exists(again));
    open_other_session(2);
    assert_true(exists(here) && !exists(again));
    check_fingerprint();
}

/*
 * A file that is changed before it expires passes to the node that changed it, here after a
 * restart.
 */
static void many_files_of_a_node_expire_in_batches(void **state)
{
    (void)state;
    enum { MORE = 3 };
    struct store_expired found[MORE + 1];
    open_other_session(1);
    uint64_t dir = leased_directory();
    for (int i = 0; i < EXPIRY_AT_ONCE + MORE; i++)
        create_there(dir, numbered(i));
    assert_int_equal(find(found, MORE + 1), 0);
    open_other_session(2);
    assert_int_equal(find(found, MORE + 1), MORE);
    struct command touch = {
        .op = COMMAND_SETATTR, .ino = found[0].ino, .set = COMMAND_SET_MTIME_NOW};
    assert_int_equal(apply_there(touch), 0);
    for (int i = 0; i < MORE; i++) {
        assert_int_equal(expire(&found[i]), 0);
        assert_true(exists(found[i].ino) == (i == 0));
    }
    assert_int_equal(find(found, MORE + 1), 0);
    open_other_session(3);
    assert_false(exists(found[0].ino));
    check_fingerprint();
}

static void the_setters_node_holds_the_lease(void **state)
{
    (void)state;
    open_other_session(1);
    do_put(ROOT, "f", "");
    uint64_t ino = result.attr.ino;
    assert_int_equal(set(ino, LEASE, ""), 0);
    assert_int_equal(apply_there(attribute(COMMAND_SETXATTR, ino, LEASE, "")), 0);
    assert_int_equal(set(ino, TTL, "30s"), 0); /* leaves it as it is */
    open_other_session(2);
    assert_false(exists(ino));
    check_fingerprint();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
        TEST(a_file_is_deleted_with_the_node_that_made_it),
        TEST(many_files_of_a_node_expire_in_batches),
        TEST(the_setters_node_holds_the_lease),
    };
    return cmocka_run_group_tests_name("ephemeral", tests, NULL, NULL);
}
