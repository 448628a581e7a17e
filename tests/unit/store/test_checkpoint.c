/* SPDX-License-Identifier: MIT */
/*
 * A disk with little space asks for a round at every tick. Such rounds, one after the other, starve
 * no caller and do not let the write-ahead log outgrow its limit. A restart in place waits
 * for no round.
 */
#include "harness.h"

#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "formats/handover.h"
#include "store/sqlite/checkpoint.h"
#include "store/sqlite/vfs.h"
#include "store/store_state.h"

enum { MOST_REQUESTS = 20000 }; /* then they stop, so that a starved test fails and does not hang */

static atomic_bool is_low, is_full, is_near_limit, is_new_batch;
static atomic_uint refusals;
static atomic_bool holds_rounds; /* at their next write */
static atomic_uint held_writes;

/* A node's tick asks for a new round during each one. */
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    if (holds_rounds && gettid() != getpid())
        for (held_writes++; holds_rounds;)
            usleep(1000);
    if (is_low)
        checkpoint_freed(store->checkpoint);
    if (is_near_limit && gettid() != getpid())
        usleep(1000); /* a round outlasts a batch */
    else if (is_near_limit && atomic_exchange(&is_new_batch, false))
        usleep(50 * 1000); /* and begins before the batch is committed */
    if (!is_full)
        return syscall(SYS_pwrite64, fd, data, bytes, offset);
    if (++refusals < MOST_REQUESTS)
        checkpoint_freed(store->checkpoint);
    usleep(1000);
    errno = ENOSPC;
    return -1;
}

static void a_caller_gets_its_turn_between_failing_rounds(void **state)
{
    (void)state;
    assert_int_equal(do_put(STORE_ROOT_INO, "key", "value"), 0);
    assert_int_equal(store_save(store), 0);
    is_full = true;
    checkpoint_freed(store->checkpoint);
    while (refusals == 0)
        usleep(1000);
    assert_int_equal(checkpoint_all(store->checkpoint), -ENOSPC);
    is_full = false;
    assert_true(refusals < MOST_REQUESTS);
    assert_int_equal(checkpoint_all(store->checkpoint), 0);
    assert_int_equal(store_durable_index(store), store_applied_index(store));
    check_fingerprint();
}

static void the_log_starts_over_between_rounds(void **state)
{
    (void)state;
    enum { PIECE_PAGES = 128, PIECES = CHECKPOINT_MAX_PAGES / PIECE_PAGES + 8 };
    static char piece[PIECE_PAGES * VFS_PAGE_BYTES];
    assert_int_equal(do_put(STORE_ROOT_INO, "key", ""), 0);
    struct command write = {.op = COMMAND_WRITE,
                            .ino = result.attr.ino,
                            .data = piece,
                            .data_bytes = sizeof(piece),
                            .session = 1};
    int most_pages = 0;
    is_low = true;
    for (unsigned i = 0; i < PIECES; i++) {
        write.offset = i * sizeof(piece);
        write.seq = write.lowest_awaited = 1000 + i;
        is_new_batch = true;
        assert_int_equal(apply_as_is(&write), 0);
        is_near_limit = store->wal_pages > CHECKPOINT_MAX_PAGES - 2 * PIECE_PAGES;
        if (store->wal_pages > most_pages)
            most_pages = store->wal_pages;
    }
    is_low = is_near_limit = false;
    assert_in_range(most_pages, 0, CHECKPOINT_MAX_PAGES + 4 * PIECE_PAGES);
}

enum { FILE_PAGES = CHECKPOINT_PAGES / 2 };

static void put_large_file(void)
{
    static char piece[128 * VFS_PAGE_BYTES];
    memset(piece, 'x', sizeof(piece));
    assert_int_equal(do_put(STORE_ROOT_INO, "key", ""), 0);
    uint64_t ino = result.attr.ino;
    for (size_t at = 0; at < (size_t)FILE_PAGES * VFS_PAGE_BYTES; at += sizeof(piece))
        assert_int_equal(do_write(ino, at, piece, sizeof(piece), 0), 0);
}

static off_t allocated_pages(const char *name)
{
    char path[128];
    struct stat st;
    snprintf(path, sizeof(path), "%s/%s", top, name);
    return stat(path, &st) == 0 ? st.st_blocks * 512 / VFS_PAGE_BYTES : 0;
}

static void open_successor(void)
{
    struct store_options options;
    char why[STORE_WHY_BYTES];
    harness_open_options(&options, top, false);
    options.handover = &(struct handover){0};
    assert_int_equal(store_open(&options, &store, why), 0);
}

static void hold_a_round(void)
{
    held_writes = 0;
    holds_rounds = true;
    checkpoint_freed(store->checkpoint);
    while (held_writes == 0)
        usleep(1000);
}

static void a_long_log_is_left_to_the_successor(void **state)
{
    (void)state;
    put_large_file();
    uint64_t index = store_applied_index(store), before = fingerprint();
    int pages = store->wal_pages;
    hold_a_round();
    store_begin_handover(store);
    holds_rounds = false;
    assert_int_equal(store_sync(store), -ECANCELED);
    store_close(store);
    assert_in_range(allocated_pages("store.db"), 1, FILE_PAGES / 4);

    holds_rounds = true;
    open_successor();
    assert_int_equal(store->wal_pages, pages);
    assert_int_equal(store_applied_index(store), index);
    assert_int_equal(fingerprint(), before);
    assert_int_equal(store_durable_index(store), 0);
    assert_int_equal(do_put(STORE_ROOT_INO, "meanwhile", "value"), 0);
    holds_rounds = false;
    while (store_durable_index(store) < index) /* by itself */
        usleep(1000);
    harness_reopen();
    assert_string_equal(content_of(ino_of(STORE_ROOT_INO, "meanwhile")), "value");
    check_fingerprint();
}

/* An earlier release would move it while it is silent. */
static void a_short_log_is_not_handed_over(void **state)
{
    (void)state;
    assert_int_equal(do_put(STORE_ROOT_INO, "key", "value"), 0);
    store_begin_handover(store);
    store_close(store);
    assert_int_equal(allocated_pages("store.db-wal"), 0);
    open_successor();
    assert_int_equal(store_durable_index(store), store_applied_index(store));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_caller_gets_its_turn_between_failing_rounds,
                                        harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(the_log_starts_over_between_rounds, harness_setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(a_long_log_is_left_to_the_successor, harness_setup,
                                        harness_teardown),
        cmocka_unit_test_setup_teardown(a_short_log_is_not_handed_over, harness_setup,
                                        harness_teardown),
    };
    return cmocka_run_group_tests_name("checkpoint", tests, NULL, NULL);
}
