/* SPDX-License-Identifier: MIT */
/* Other threads see every accepted change, while batches are applied and retired. */
#include <pthread.h>
#include <stdatomic.h>

#include "predict_fixture.h"

enum { READERS = 2, CHANGES = 600 };

static uint64_t ino;
static _Atomic(uint64_t) accepted_size;
static atomic_bool is_over;
static atomic_uint wrong_answers;

static bool note_attr(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                      const struct store_attr *attr)
{
    (void)name, (void)name_bytes, (void)cookie;
    *(struct store_attr *)ctx = *attr;
    return true;
}

static void *read_sizes(void *unused)
{
    const uint64_t dir = delegated[0].root;
    uint64_t seen = 0;
    for (unsigned i = 0; i < 3 || !is_over; i++) {
        const uint64_t least = accepted_size;
        struct store_attr attr = {0};
        const int status = i % 3 == 0   ? store_lookup(store, dir, "file", 4, &attr)
                           : i % 3 == 1 ? store_getattr(store, ino, &attr)
                                        : store_readdir(store, dir, 0, note_attr, &attr);
        wrong_answers += status != 0 || attr.size_bytes < least || attr.size_bytes < seen;
        seen = attr.size_bytes;
    }
    return unused;
}

static void a_size_never_goes_back(void **state)
{
    (void)state;
    pthread_t readers[READERS];
    assert_true(predict(delegated, command_of_name(COMMAND_CREATE, delegated[0].root, "file")));
    ino = prediction.attr.ino;
    drain();
    for (int i = 0; i < READERS; i++)
        assert_int_equal(pthread_create(&readers[i], NULL, read_sizes, NULL), 0);
    for (uint64_t size = 1; size <= CHANGES; size++) {
        const struct command grow = {
            .op = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_SIZE, .size = size};
        assert_true(predict(delegated, grow));
        accepted_size = size;
        if (size % 2 == 0) {
            apply_queued(1 + random_below(queued));
            retire();
        }
    }
    is_over = true;
    for (int i = 0; i < READERS; i++)
        assert_int_equal(pthread_join(readers[i], NULL), 0);
    assert_int_equal(wrong_answers, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_size_never_goes_back, predict_setup, predict_teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
