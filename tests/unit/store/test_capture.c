/* SPDX-License-Identifier: MIT */
/* Which of the values that a batch destroys are captured, on a fast disk and on a slow one. */
#include "harness.h"

#include <stdio.h>
#include <time.h>

#include "formats/level.h"
#include "store/capture/record.h"
#include "store/transaction/steps.h"

enum { MIB = 1024 * 1024, VALUE_BYTES = MIB / 16, VALUES = 6 * MIB / VALUE_BYTES };

/* The applying thread's clock advances only by this much at each reading. */
static thread_local time_t tick_s = -1, now_s;
static size_t captured_bytes;

int __real_clock_gettime(clockid_t clock, struct timespec *t);
int __wrap_clock_gettime(clockid_t clock, struct timespec *t);

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
    if (tick_s < 0 || clock != CLOCK_MONOTONIC)
        return __real_clock_gettime(clock, t);
    *t = (struct timespec){.tv_sec = now_s += tick_s};
    return 0;
}

static void on_captured(void *ctx, uint64_t first, uint64_t last, const void *records, size_t bytes)
{
    struct record r;
    (void)ctx, (void)first, (void)last;
    for (struct bytes_reader in = bytes_reader(records, bytes); record_next(&in, &r);)
        captured_bytes += r.head.kind == RECORD_VALUE ? r.head.before.data_bytes : 0;
}

static size_t capacity(void *ctx)
{
    (void)ctx;
    return SIZE_MAX;
}

static int setup(void **state)
{
    struct store_options options;
    char why[STORE_WHY_BYTES];
    if (harness_setup(state) || apply_config("members", LEVEL_HIGHEST))
        return -1;
    store_close(store);
    harness_open_options(&options, top, false);
    options.captured = on_captured;
    options.capture_capacity = capacity;
    return store_open(&options, &store, why);
}

/* Returns how many bytes of them were captured. */
static size_t delete_values_at_once(time_t read_s)
{
    static char value[VALUE_BYTES + 1];
    struct array steps = {0};
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < VALUES; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%d", i);
        assert_int_equal(do_put(STORE_ROOT_INO, name, value), 0);
        steps_add(&steps, &(struct step){.kind = STEP_DELETE,
                                         .line = (uint16_t)(i + 1),
                                         .path = {name, strlen(name)}});
    }
    captured_bytes = 0;
    tick_s = read_s;
    int status = apply((struct command){.op = COMMAND_TRANSACTION,
                                        .parent = STORE_ROOT_INO,
                                        .caller = root_user,
                                        .data = steps.data,
                                        .data_bytes = (uint32_t)steps.bytes});
    tick_s = -1;
    array_free(&steps);
    assert_int_equal(status, 0);
    return captured_bytes;
}

static void a_fast_disk_keeps_all(void **state)
{
    (void)state;
    assert_int_equal(delete_values_at_once(0), 6 * MIB);
}

static void a_slow_disk_keeps_the_first_5_mib_of_each_batch(void **state)
{
    (void)state;
    assert_int_equal(delete_values_at_once(60), 5 * MIB);
    assert_int_equal(delete_values_at_once(60), 5 * MIB);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_fast_disk_keeps_all),
        TEST(a_slow_disk_keeps_the_first_5_mib_of_each_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
