/* SPDX-License-Identifier: MIT */
/* Locks: ranges against a model that knows each byte, deadlocks, leases, and marked names. */
#include "harness.h"

#include <stdlib.h>

#include "store/tables/lock.h"
#include "store/tables/tree.h"

enum { BYTES = 12, OWNERS = 4, STEPS = 4000, FILE_INO = 4711 };

/* Of session 1 the first two, the others of session 2. */
static uint64_t next_seq;
static uint64_t other_session;

static int setup(void **state)
{
    if (harness_setup(state) || apply_config("members", 1))
        return -1;
    struct command open = {.op = COMMAND_SESSION, .incarnation = INCARNATION + 1, .boot = 1};
    apply_as_is(&open);
    other_session = result.session;
    next_seq = 1;
    return 0;
}

static uint64_t session_of(int owner)
{
    return owner < OWNERS / 2 ? 1 : other_session;
}

static int run(int owner, struct command c)
{
    c.owner = c.op == COMMAND_END_LEASE ? c.owner : (uint64_t)owner;
    if (session_of(owner) == 1)
        return apply(c);
    c.session = other_session;
    c.seq = c.lowest_awaited = next_seq++;
    return apply_as_is(&c);
}

static struct command range(enum command_op op, uint64_t ino, uint64_t first, uint64_t last,
                            uint32_t mode)
{
    return (struct command){.op = op, .ino = ino, .offset = first, .size = last, .mode = mode};
}

static int lock(int owner, uint64_t ino, uint32_t mode)
{
    return run(owner, range(COMMAND_LOCK, ino, 0, INT64_MAX, mode));
}

static int unlock(int owner, uint64_t ino, uint32_t mode)
{
    return run(owner, range(COMMAND_UNLOCK, ino, 0, INT64_MAX, mode));
}

/* ---- Ranges ---- */

enum held { NOTHING, SHARED, EXCLUSIVE };
static enum held model[OWNERS][BYTES];

static bool is_free_for(int owner, int first, int last, enum held how)
{
    for (int o = 0; o < OWNERS; o++)
        for (int i = first; o != owner && i <= last; i++)
            if (model[o][i] == EXCLUSIVE || (model[o][i] == SHARED && how == EXCLUSIVE))
                return false;
    return true;
}

static void set(int owner, int first, int last, enum held how)
{
    for (int i = first; i <= last; i++)
        model[owner][i] = how;
}

static void check_every_byte(void)
{
    for (int owner = 0; owner < OWNERS; owner++)
        for (int i = 0; i < BYTES; i++)
            for (enum held how = SHARED; how <= EXCLUSIVE; how++) {
                struct store_lock found;
                struct command c = range(COMMAND_LOCK, FILE_INO, (uint64_t)i, (uint64_t)i,
                                         how == EXCLUSIVE ? COMMAND_LOCK_EXCLUSIVE : 0);
                c.session = session_of(owner);
                c.owner = (uint64_t)owner;
                assert_int_equal(store_find_lock(store, &c, &found),
                                 is_free_for(owner, i, i, how) ? -ENOENT : 0);
            }
}

static void test_ranges_are_those_of_a_model(void **state)
{
    (void)state;
    unsigned seed = 17;
    memset(model, 0, sizeof(model));
    for (int step = 0; step < STEPS; step++) {
        int owner = rand_r(&seed) % OWNERS, a = rand_r(&seed) % BYTES, b = rand_r(&seed) % BYTES;
        int first = a < b ? a : b, last = a < b ? b : a;
        enum held how = (enum held)(rand_r(&seed) % 3);
        bool free = how == NOTHING || is_free_for(owner, first, last, how);
        int status =
            run(owner, range(how ? COMMAND_LOCK : COMMAND_UNLOCK, FILE_INO, (uint64_t)first,
                             (uint64_t)last, how == EXCLUSIVE ? COMMAND_LOCK_EXCLUSIVE : 0));
        assert_int_equal(status, free ? 0 : -EAGAIN);
        if (free)
            set(owner, first, last, how);
        if (step % 200 == 0)
            check_every_byte();
    }
    check_every_byte();
    check_fingerprint();
}

static void test_an_invalid_range_is_refused(void **state)
{
    (void)state;
    assert_int_equal(run(0, range(COMMAND_LOCK, FILE_INO, 2, 1, 0)), -EINVAL);
    assert_int_equal(run(0, range(COMMAND_UNLOCK, FILE_INO, 0, UINT64_MAX, 0)), -EINVAL);
}

/* Every other byte, until the limit is reached. */
static int fill(int owner, uint64_t ino)
{
    int status = 0;
    for (uint64_t at = 0; status == 0; at += 2)
        status = run(owner, range(COMMAND_LOCK, ino, at, at, 0));
    return status;
}

static void test_locks_per_file_and_per_owner_are_limited(void **state)
{
    (void)state;
    assert_int_equal(fill(0, FILE_INO), -ENOLCK);
    assert_int_equal(lock(2, FILE_INO, 0), -ENOLCK);
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_WHOLE), 0);
    assert_int_equal(unlock(0, FILE_INO, 0), 0);
    assert_int_equal(lock(0, FILE_INO, 0), 0);
    for (uint64_t at = 1; at < 2 * 1023; at += 2)
        assert_int_equal(run(0, range(COMMAND_UNLOCK, FILE_INO, at, at, 0)), 0);
    assert_int_equal(run(0, range(COMMAND_UNLOCK, FILE_INO, 5000, 5000, 0)), -ENOLCK);
    assert_int_equal(unlock(0, FILE_INO, 0), 0);
    for (uint64_t ino = 1; ino <= 4; ino++)
        assert_int_equal(fill(0, ino), -ENOLCK);
    assert_int_equal(lock(0, 5, 0), -ENOLCK);
    assert_int_equal(lock(1, 5, 0), 0);
}

/* Locks that many files more, and returns the steps for the last one. */
static uint64_t lock_further_files(uint64_t *ino, int count)
{
    uint64_t before = 0;
    while (count-- > 0) {
        before = harness_steps();
        assert_int_equal(lock(0, ++*ino, 0), 0);
    }
    return harness_steps() - before;
}

static void test_a_lock_does_not_count_its_owners_others(void **state)
{
    (void)state;
    uint64_t ino = FILE_INO;
    harness_count_steps();
    const uint64_t beside_few = lock_further_files(&ino, 40);
    assert_in_range(lock_further_files(&ino, 360), 1, beside_few * 3 / 2);
}

static void test_an_owners_limit_is_exact_after_unlocks(void **state)
{
    (void)state;
    uint64_t ino = FILE_INO;
    harness_count_steps(); /* which spares the fingerprints */
    lock_further_files(&ino, LOCK_TABLE_PER_OWNER);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(lock(0, ino + 1, 0), -ENOLCK);
        assert_int_equal(unlock(0, ino, 0), 0);
        assert_int_equal(unlock(0, ino - 1, 0), 0);
        lock_further_files(&ino, 2);
    }
}

/* ---- Waiting ---- */

static void test_a_deadlock_is_refused(void **state)
{
    (void)state;
    const uint32_t waits = COMMAND_LOCK_EXCLUSIVE | COMMAND_LOCK_WAITS;
    for (int i = 0; i < 3; i++)
        assert_int_equal(lock(i, (uint64_t)i + 1, waits), 0);
    assert_int_equal(lock(0, 2, waits), -EAGAIN);
    assert_int_equal(lock(1, 3, waits), -EAGAIN);
    assert_int_equal(lock(2, 1, waits), -EDEADLK);
    assert_int_equal(unlock(1, 3, COMMAND_LOCK_WAITS), 0); /* it was interrupted */
    assert_int_equal(lock(2, 1, waits), -EAGAIN);
    assert_int_equal(unlock(1, 2, 0), 0);
    assert_int_equal(result.unlocked, 2);
    assert_int_equal(lock(0, 2, waits), 0);
    check_fingerprint();
}

static void test_two_flock_upgrades_do_not_deadlock(void **state)
{
    (void)state;
    const uint32_t whole = COMMAND_LOCK_WHOLE | COMMAND_LOCK_WAITS;
    assert_int_equal(lock(0, FILE_INO, whole), 0);
    assert_int_equal(lock(2, FILE_INO, whole), 0);
    assert_int_equal(lock(0, FILE_INO, whole | COMMAND_LOCK_EXCLUSIVE), -EAGAIN);
    assert_int_equal(lock(2, FILE_INO, whole | COMMAND_LOCK_EXCLUSIVE), 0);
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0); /* a range: another matter */
}

/* ---- Leases ---- */

static int end_lease(uint64_t session, uint64_t lease)
{
    return run(0, (struct command){.op = COMMAND_END_LEASE, .owner = session, .ended = lease});
}

static int create(int owner, const char *name, uint64_t lease)
{
    static uint32_t counter;
    return run(owner, (struct command){.op = COMMAND_CREATE,
                                       .parent = STORE_ROOT_INO,
                                       .name = name,
                                       .name_bytes = (uint8_t)strlen(name),
                                       .ino = session_of(owner) << 32 | ++counter,
                                       .mode = 0644,
                                       .lease = lease});
}

static void test_a_change_under_an_ended_lease_is_refused(void **state)
{
    (void)state;
    assert_int_equal(lock(2, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0);
    uint64_t lease = result.offset;
    assert_int_equal(create(2, "a", lease), 0);
    assert_int_equal(end_lease(other_session, lease + 1), 0); /* not the one that it has */
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_EXCLUSIVE), -EAGAIN);
    assert_int_equal(end_lease(other_session, lease), 0);
    assert_int_equal(result.ended_session, other_session);
    assert_int_equal(result.ended_lease, lease);
    assert_int_equal(result.unlocked, STORE_ANY_INO);
    struct command query = {.ino = FILE_INO, .session = other_session, .lease = lease};
    assert_int_equal(store_find_lock(store, &query, &(struct store_lock){0}), -EOWNERDEAD);
    query.lease++;
    assert_int_equal(store_find_lock(store, &query, &(struct store_lock){0}), -ENOENT);
    assert_int_equal(create(2, "b", lease), -EOWNERDEAD);
    assert_int_equal(ino_of(STORE_ROOT_INO, "b"), 0);
    assert_int_equal(create(2, "c", 0), 0);
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0);
    assert_int_equal(lock(2, FILE_INO + 1, 0), 0);
    assert_int_equal(result.offset, lease + 1);
    check_fingerprint();
}

static void test_a_lease_without_locks_does_not_end(void **state)
{
    (void)state;
    assert_int_equal(lock(2, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0);
    uint64_t lease = result.offset;
    assert_int_equal(unlock(2, FILE_INO, 0), 0);
    assert_int_equal(end_lease(other_session, lease), 0);
    assert_int_equal(result.ended_session, 0);
    assert_int_equal(create(2, "a", lease), 0);
}

static void test_locks_end_with_their_session_and_outlive_a_restart(void **state)
{
    (void)state;
    struct store_holder holders[4];
    uint32_t count;
    assert_int_equal(lock(2, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0);
    assert_int_equal(store_save(store), 0);
    harness_reopen();
    assert_int_equal(store_lock_holders(store, holders, 4, &count), 0);
    assert_int_equal(count, 1);
    assert_int_equal(holders[0].node, INCARNATION + 1);
    assert_int_equal(holders[0].session, other_session);
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_EXCLUSIVE), -EAGAIN);
    struct command open = {.op = COMMAND_SESSION, .incarnation = INCARNATION + 1, .boot = 2};
    apply_as_is(&open);
    assert_int_equal(result.unlocked, STORE_ANY_INO);
    assert_int_equal(lock(0, FILE_INO, COMMAND_LOCK_EXCLUSIVE), 0);
    check_fingerprint();
}

/* ---- Names ---- */

static void test_two_nodes_never_share_shared_memory(void **state)
{
    (void)state;
    assert_int_equal(do_put(STORE_ROOT_INO, "db-shm", ""), 0);
    uint64_t ino = ino_of(STORE_ROOT_INO, "db-shm");
    assert_int_equal(lock(0, ino, 0), 0);
    assert_int_equal(lock(1, ino, 0), 0);
    assert_int_equal(lock(2, ino, 0), -EAGAIN);
    assert_int_equal(do_rename(STORE_ROOT_INO, "db-shm", STORE_ROOT_INO, "other-shm", 0, root_user),
                     0);
    assert_int_equal(lock(2, ino, 0), -EAGAIN);
    assert_int_equal(do_rename(STORE_ROOT_INO, "other-shm", STORE_ROOT_INO, "db", 0, root_user), 0);
    assert_int_equal(lock(2, ino, 0), 0);
    check_fingerprint();
}

static void test_a_lock_on_the_shm_file_reserves_the_database_for_its_node(void **state)
{
    (void)state;
    assert_int_equal(do_put(STORE_ROOT_INO, "db", ""), 0);
    assert_int_equal(do_put(STORE_ROOT_INO, "db-shm", ""), 0);
    uint64_t db = ino_of(STORE_ROOT_INO, "db"), shm = ino_of(STORE_ROOT_INO, "db-shm");
    assert_int_equal(lock(0, db, 0), 0);
    assert_int_equal(lock(2, db, 0), 0);
    assert_int_equal(unlock(2, db, 0), 0);
    assert_int_equal(lock(0, shm, 0), 0);
    assert_int_equal(lock(1, db, 0), 0);
    assert_int_equal(lock(2, db, 0), -EAGAIN);
    assert_int_equal(lock(2, db, COMMAND_LOCK_WHOLE), 0); /* flock(2) is another matter */
    assert_int_equal(unlock(0, shm, 0), 0);
    assert_int_equal(result.unlocked, STORE_ANY_INO);
    assert_int_equal(lock(2, db, 0), 0);
    assert_int_equal(lock(0, shm, 0), 0);
    assert_int_equal(do_rename(STORE_ROOT_INO, "db-shm", STORE_ROOT_INO, "x", 0, root_user), 0);
    assert_int_equal(lock(3, db, 0), 0);
    check_fingerprint();
}

static void test_existing_shm_files_are_recognized_when_the_level_rises(void **state)
{
    (void)state;
    assert_int_equal(do_put(STORE_ROOT_INO, "old-shm", ""), 0);
    uint64_t ino = ino_of(STORE_ROOT_INO, "old-shm");
    apply_config("members", 1);
    struct command open = {.op = COMMAND_SESSION, .incarnation = INCARNATION + 1, .boot = 1};
    apply_as_is(&open);
    other_session = result.session;
    assert_int_equal(lock(0, ino, 0), 0);
    assert_int_equal(lock(2, ino, 0), -EAGAIN);
    check_fingerprint();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_ranges_are_those_of_a_model),
        TEST(test_an_invalid_range_is_refused),
        TEST(test_locks_per_file_and_per_owner_are_limited),
        TEST(test_a_lock_does_not_count_its_owners_others),
        TEST(test_an_owners_limit_is_exact_after_unlocks),
        TEST(test_a_deadlock_is_refused),
        TEST(test_two_flock_upgrades_do_not_deadlock),
        TEST(test_a_change_under_an_ended_lease_is_refused),
        TEST(test_a_lease_without_locks_does_not_end),
        TEST(test_locks_end_with_their_session_and_outlive_a_restart),
        TEST(test_two_nodes_never_share_shared_memory),
        TEST(test_a_lock_on_the_shm_file_reserves_the_database_for_its_node),
        cmocka_unit_test_setup_teardown(test_existing_shm_files_are_recognized_when_the_level_rises,
                                        harness_setup, harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
