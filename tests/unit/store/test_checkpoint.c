/* SPDX-License-Identifier: MIT */
/*
 * A disk with little space asks for a round at every tick. Such rounds, one after the other, starve
 * no caller and do not let the write-ahead log outgrow its limit.
 */
#include "harness.h"

#include <sys/syscall.h>
#include <unistd.h>

#include "store/sqlite/checkpoint.h"
#include "store/sqlite/vfs.h"
#include "store/store_state.h"

enum { MOST_REQUESTS = 20000 }; /* then they stop, so that a starved test fails and does not hang */

static atomic_bool is_low, is_full, is_near_limit, is_new_batch;
static atomic_uint refusals;

/* A node's tick asks for a new round during each one. */
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_caller_gets_its_turn_between_failing_rounds,
                                        harness_setup, harness_teardown),
        cmocka_unit_test_setup_teardown(the_log_starts_over_between_rounds, harness_setup,
                                        harness_teardown),
    };
    return cmocka_run_group_tests_name("checkpoint", tests, NULL, NULL);
}
