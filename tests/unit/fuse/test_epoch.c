/* SPDX-License-Identifier: MIT */
/* Kernel IDs through a thousand epochs, each with the high inode numbers of transactions. */
#include <linux/fuse.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fuse/continuity/epoch.h"
#include "fuse/mount_state.h"
#include "store/transaction/transaction.h"

static void cache_numbers_cost_no_epoch(void **state)
{
    (void)state;
    static struct epoch epoch;
    struct mount m = {.epoch = &epoch};
    const uint64_t ino = (uint64_t)TRANSACTION_FIRST_SESSION << 32 | 1;
    struct map carried;
    map_init(&carried);
    epoch_init(&epoch);
    assert_true(epoch_has_caches(&epoch));
    epoch.state = EPOCH_DRAINED;
    for (unsigned i = 0; i < 1000; i++) {
        struct fuse_in_header stale = {.nodeid = epoch_kernel_id(&m, ino)};
        const unsigned cache = epoch_has_caches(&epoch) ? i % EPOCH_CACHES : 0;
        epoch_set_cache(&epoch, ino, cache);
        struct fuse_in_header in = {.nodeid = epoch_kernel_id(&m, ino)}, apart = in;
        assert_true(epoch_translate(&epoch, &in));
        assert_int_equal(in.nodeid, ino);
        assert_int_equal(epoch_cache_of(&in), cache);
        epoch_set_cache(&epoch, ino, 0);
        epoch_advance(&epoch, &carried);
        assert_false(epoch_translate(&epoch, &stale));
        assert_false(epoch_translate(&epoch, &apart));
    }
    epoch_free(&epoch);
    map_close(&carried);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(cache_numbers_cost_no_epoch)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
