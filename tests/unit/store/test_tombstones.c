/* SPDX-License-Identifier: MIT */
/* Every replica has the same tombstones, however it got its tree. */
#include "feed_fixture.h"
#include "replica.h"

#include <stdio.h>

#include "store/locks/tombstones.h"
#include "store/scrub.h"
#include "store/snapshot/install.h"
#include "store/tables/lock.h"

enum { FILES = 100, LATER = 8, PATH_BYTES = 256 };

static const atomic_bool never;
static struct sender client, member;

static int setup(void **state)
{
    if (feed_setup(state))
        return -1;
    client = open_sender(feed.credential, 1);
    member = open_sender(6, 1);
    return 0;
}

static uint64_t on_name(enum command_op op, const char *name)
{
    const struct command c = {
        .op = op, .parent = feed.root, .name = name, .name_bytes = (uint8_t)strlen(name)};
    assert_int_equal(send_as(&member, c), 0);
    return result.attr.ino;
}

static uint64_t new_deleted_file(void)
{
    uint64_t ino = on_name(COMMAND_CREATE, "gone");
    on_name(COMMAND_UNLINK, "gone");
    return ino;
}

/* The client's status; it holds no lock afterwards. */
static int try_lock(uint64_t ino)
{
    struct command c = {
        .op = COMMAND_LOCK, .ino = ino, .mode = COMMAND_LOCK_WHOLE | COMMAND_LOCK_EXCLUSIVE};
    int status = send_as(&client, c);
    c.op = COMMAND_UNLOCK;
    if (status == 0)
        assert_int_equal(send_as(&client, c), 0);
    return status;
}

static uint64_t count_tombstones(const char *dir)
{
    return ask_store(dir, "SELECT count(*) FROM lock WHERE kind=%d", LOCK_TOMBSTONE);
}

/* A whole one, which must find nothing. Returns how many steps it took. */
static unsigned scrub(uint32_t rows)
{
    unsigned steps = 1, percent;
    int status;
    store_scrub_cancel(store);
    while ((status = store_scrub_step(store, rows, &percent)) == SCRUB_MORE)
        steps++;
    assert_int_equal(status, 0);
    return steps;
}

static void take_snapshot(char path[PATH_BYTES])
{
    struct snapshot snapshot;
    assert_int_equal(store_save(store), 0);
    assert_int_equal(snapshot_take(store, top, &never, &snapshot), 0);
    snprintf(path, PATH_BYTES, "%s/%s", top, snapshot.name);
    assert_int_equal(scrub_snapshot(path, &never), 0);
}

/* The harness goes on with the store in a new directory within the first one. */
static void move_to(const char *first, const char *name)
{
    store_close(store);
    assert_in_range(snprintf(top, sizeof(top), "%s/%s", first, name), 0, sizeof(top) - 1);
    assert_int_equal(mkdir(top, 0700), 0);
}

/* Deletes more than there is room for. Returns the fingerprint. */
static uint64_t overflow(uint64_t oldest, uint64_t second, bool reopens)
{
    for (int i = 0; i < LATER; i++) {
        if (reopens)
            harness_reopen();
        assert_int_equal(try_lock(oldest), 0);
        new_deleted_file();
    }
    assert_int_equal(try_lock(oldest), -ESTALE);
    assert_int_equal(try_lock(second), 0);
    check_fingerprint();
    assert_int_equal(count_tombstones(top), TOMBSTONES);
    return fingerprint();
}

/* One replica has applied everything. The other installs a snapshot, and is always cold. */
static void replicas_forget_the_same_ones(void **state)
{
    (void)state;
    char first[sizeof(top)], path[PATH_BYTES], why[STORE_WHY_BYTES];
    struct store_options options;
    uint64_t oldest = new_deleted_file(), second = new_deleted_file(), index, term;
    memcpy(first, top, sizeof(top));
    for (int i = 2; i < TOMBSTONES - LATER + 1; i++)
        new_deleted_file();
    take_snapshot(path);
    const struct sender senders[] = {client, member};
    uint64_t expected = overflow(oldest, second, false);

    move_to(first, "other");
    harness_open_options(&options, top, true);
    assert_int_equal(store_open(&options, &store, why), 0);
    assert_int_equal(store_install(store, path, &index, &term), 0);
    client = senders[0];
    member = senders[1];
    assert_int_equal(overflow(oldest, second, true), expected);
    scrub(SCRUB_STEP_ROWS);
    memcpy(top, first, sizeof(top));
}

/* A restore ends all sessions, which deletes their ephemeral files. */
static void a_restore_keeps_them_and_adds_its_own(void **state)
{
    (void)state;
    char first[sizeof(top)], path[PATH_BYTES], why[STORE_WHY_BYTES];
    uint64_t deleted = new_deleted_file(), ephemeral = on_name(COMMAND_CREATE, "ephemeral");
    const char name[] = "user.raftfs.lease";
    assert_int_equal(send_as(&member, (struct command){.op = COMMAND_SETXATTR,
                                                       .ino = ephemeral,
                                                       .attribute = name,
                                                       .attribute_bytes = sizeof(name) - 1,
                                                       .data = ""}),
                     0);
    take_snapshot(path);
    memcpy(first, top, sizeof(top));
    move_to(first, "restored");
    assert_int_equal(store_restore(path, top, INCARNATION, why), 0);
    replica_open(top);
    assert_int_equal(count_tombstones(top), 2);
    client = open_sender(feed.credential, 2);
    assert_int_equal(try_lock(deleted), 0);
    assert_int_equal(try_lock(ephemeral), 0);
    assert_int_equal(try_lock(ephemeral + 1), -ESTALE);
    check_fingerprint();
    scrub(SCRUB_STEP_ROWS);
    memcpy(top, first, sizeof(top));
}

static void a_client_stores_none(void **state)
{
    (void)state;
    new_deleted_file();
    on_name(COMMAND_CREATE, "later");
    feed_install_copy();
    on_name(COMMAND_UNLINK, "later");
    struct buf *record = feed_take_record();
    assert_int_equal(store_redo(feed.replica, &record, 1, 0, &result), 0);
    store_free_events(result.events);
    buf_unref(record);
    check_replica();
    assert_int_equal(count_tombstones(top), 2);
    assert_int_equal(count_tombstones(feed.dir), 0);
}

/* Many volumes have millions, which one step must not hold in memory. */
static void a_scrub_compares_their_index_in_ranges(void **state)
{
    (void)state;
    enum { ROWS = 10 };
    unsigned before = scrub(ROWS);
    for (int i = 0; i < FILES; i++)
        new_deleted_file();
    assert_true(scrub(ROWS) >= before + FILES / ROWS);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, feed_teardown)
    const struct CMUnitTest tests[] = {
        TEST(replicas_forget_the_same_ones),
        TEST(a_restore_keeps_them_and_adds_its_own),
        TEST(a_client_stores_none),
        TEST(a_scrub_compares_their_index_in_ranges),
    };
    return cmocka_run_group_tests_name("tombstones", tests, NULL, NULL);
}
