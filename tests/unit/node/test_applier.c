/* SPDX-License-Identifier: MIT */
/* applier.c over a store that this test plays, on a loop that it turns. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "node/applier.h"
#include "store/apply/work.h"

/* What the store is to do, and what it has done. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;

    int status; /* of store_apply() */
    int unsaved_status;
    uint32_t unsaved_most; /* entries that store_apply_unsaved() takes; 0: all */
    bool cold;             /* the loop finds nothing little */
    bool thread_may;       /* the apply thread finds entries little */
    int save_status;
    int reclaim_status;
    uint64_t weight;  /* of each entry */
    bool held;        /* the apply thread waits in it, */
    unsigned waiting; /* and does now */

    uint64_t applied_index;
    uint64_t saved_index;
    unsigned applies;
    unsigned at_once; /* entries, by store_apply_unsaved() */
    unsigned saves;
    unsigned makes;   /* garbage, with what is applied next */
    unsigned garbage; /* pieces */
    unsigned reclaims;
    unsigned reclaims_then; /* when it applied, or was called, last */
    unsigned calls;
    uint64_t called_at; /* what was applied then */
} store = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

/* What the node was told. */
static struct {
    uint64_t index;
    unsigned results;
    unsigned configs;
    unsigned damages;
    uint64_t unknown_index;
} told;

static uv_loop_t loop;
static pthread_t loop_thread;
static struct inbox inbox;
static struct applier *applier;

/* ---- The store ---- */

static void tell_of_change(void)
{
    pthread_cond_broadcast(&store.changed);
    uv_async_send(&inbox.wake);
}

static void pass_gate(void)
{
    store.waiting++;
    tell_of_change();
    while (store.held)
        pthread_cond_wait(&store.changed, &store.lock);
    store.waiting--;
}

/* Enough for applier_busy_ms() to show. */
static void use_processor(void)
{
    struct timespec used;
    do
        assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used), 0);
    while (used.tv_sec == 0 && used.tv_nsec < 2 * 1000 * 1000);
}

static void take(const struct store_entry *entries, uint32_t count, struct store_result *results)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(entries[i].index, ++store.applied_index);
        results[i] = (struct store_result){.seq = entries[i].index};
    }
    store.reclaims_then = store.reclaims;
    store.garbage += store.makes;
    store.makes = 0;
}

int store_apply(struct store *s, const struct store_entry *entries, uint32_t count,
                struct store_result *results)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    pass_gate();
    int status = store.status;
    store.applies++;
    if (status == 0) {
        take(entries, count, results);
        store.saved_index = store.applied_index;
    }
    tell_of_change();
    pthread_mutex_unlock(&store.lock);
    return status;
}

int store_apply_unsaved(struct store *s, const struct store_entry *entries, uint32_t count,
                        struct store_result *results)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    bool may = pthread_equal(pthread_self(), loop_thread) ? !store.cold : store.thread_may;
    int status = store.waiting || !may ? -EAGAIN : store.unsaved_status;
    uint32_t most = store.unsaved_most && store.unsaved_most < count ? store.unsaved_most : count;
    uint32_t little = 0;
    while (little < most && entries[little].kind != STORE_ENTRY_CONFIG)
        little++;
    if (status == 0 && little == 0)
        status = -EAGAIN;
    if (status == 0) {
        take(entries, little, results);
        store.at_once += little;
        status = (int)little;
    }
    pthread_mutex_unlock(&store.lock);
    return status;
}

bool store_is_saved(const struct store *s)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    bool is_saved = store.saved_index == store.applied_index;
    pthread_mutex_unlock(&store.lock);
    return is_saved;
}

int store_save(struct store *s)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    int status = store.save_status;
    if (status < 0)
        use_processor();
    store.saves++;
    if (status == 0)
        store.saved_index = store.applied_index;
    tell_of_change();
    pthread_mutex_unlock(&store.lock);
    return status;
}

bool store_has_garbage(const struct store *s)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    bool garbage = store.garbage > 0;
    pthread_mutex_unlock(&store.lock);
    return garbage;
}

int store_reclaim(struct store *s)
{
    (void)s;
    pthread_mutex_lock(&store.lock);
    pass_gate();
    int status = store.reclaim_status;
    if (status < 0)
        use_processor();
    store.reclaims++;
    if (status == 0) {
        store.saved_index = store.applied_index;
        store.garbage--;
    }
    tell_of_change();
    pthread_mutex_unlock(&store.lock);
    return status;
}

uint64_t work_weight_of_transaction(const void *command, size_t bytes)
{
    (void)command;
    (void)bytes;
    pthread_mutex_lock(&store.lock);
    uint64_t weight = store.weight;
    pthread_mutex_unlock(&store.lock);
    return weight;
}

/* ---- The node ---- */

static struct raft_entry entry_at(uint64_t index, enum raft_entry_kind kind)
{
    return (struct raft_entry){
        .index = index, .term = 1, .kind = kind, .payload = buf_copy("payload", 7)};
}

/* Those that come together. */
static void add_some(uint64_t index, uint32_t count)
{
    struct raft_entry entries[100];
    assert_true(count <= 100);
    for (uint32_t i = 0; i < count; i++)
        entries[i] = entry_at(index + i, RAFT_ENTRY_COMMAND);
    applier_add(applier, entries, count);
}

static void add(uint64_t index)
{
    add_some(index, 1);
}

static void on_result(void *ctx, const struct store_result *result)
{
    (void)ctx;
    assert_int_equal(result->seq, ++told.results + told.configs);
}

static void on_config(void *ctx, const struct raft_entry *entry)
{
    (void)ctx;
    assert_int_equal(entry->index, told.results + ++told.configs);
}

static void on_applied(void *ctx, uint64_t index, uint64_t log_bytes)
{
    (void)ctx;
    assert_int_equal(index, told.results + told.configs);
    assert_true(log_bytes >= 7 * (index - told.index));
    told.index = index;
}

static void on_damage(void *ctx)
{
    (void)ctx;
    told.damages++;
}

static void on_unknown(void *ctx, uint64_t index)
{
    (void)ctx;
    assert_int_equal(told.unknown_index, 0);
    told.unknown_index = index;
}

static void count_call(void *ctx)
{
    (void)ctx;
    pthread_mutex_lock(&store.lock);
    store.calls++;
    store.called_at = store.applied_index;
    store.reclaims_then = store.reclaims;
    tell_of_change();
    pthread_mutex_unlock(&store.lock);
}

static int setup(void **state)
{
    (void)state;
    memset((char *)&store + offsetof(__typeof__(store), status), 0,
           sizeof(store) - offsetof(__typeof__(store), status));
    memset(&told, 0, sizeof(told));
    loop_thread = pthread_self();
    uv_loop_init(&loop);
    inbox_init(&inbox, &loop);
    applier = applier_init(&(struct applier_options){.inbox = &inbox,
                                                     .on_result = on_result,
                                                     .on_config = on_config,
                                                     .on_applied = on_applied,
                                                     .on_damage = on_damage,
                                                     .on_unknown = on_unknown});
    return 0;
}

/* The loop has ended, but what the thread still does is told. */
static void end(void)
{
    applier_close(applier);
    inbox_deliver(&inbox);
    applier_free(applier);
    inbox_close(&inbox);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

/* Turns the loop, which hears of every change. */
#define WAIT_UNTIL(condition)                  \
    do {                                       \
        pthread_mutex_lock(&store.lock);       \
        while (!(condition)) {                 \
            pthread_mutex_unlock(&store.lock); \
            uv_run(&loop, UV_RUN_ONCE);        \
            pthread_mutex_lock(&store.lock);   \
        }                                      \
        pthread_mutex_unlock(&store.lock);     \
    } while (0)

#define SET(what, value)                        \
    do {                                        \
        pthread_mutex_lock(&store.lock);        \
        store.what = (value);                   \
        pthread_cond_broadcast(&store.changed); \
        pthread_mutex_unlock(&store.lock);      \
    } while (0)

static unsigned reclaims(void)
{
    pthread_mutex_lock(&store.lock);
    unsigned count = store.reclaims;
    pthread_mutex_unlock(&store.lock);
    return count;
}

/* ---- Order, and the end ---- */

static void what_was_added_is_applied_before_it_closes(void **state)
{
    (void)state;
    uint64_t next = 1;
    while (next <= 3000) {
        SET(unsaved_most, (uint32_t)next % 5); /* the rest is for the thread */
        uint32_t count = 1 + (uint32_t)next % 7;
        add_some(next, count);
        next += count;
        if (next % 11 == 0)
            uv_run(&loop, UV_RUN_NOWAIT);
    }
    end();
    assert_int_equal(told.index, next - 1);
}

static void a_full_disk_does_not_keep_it_from_closing(void **state)
{
    (void)state;
    SET(status, -ENOSPC);
    SET(unsaved_status, -EAGAIN);
    add(1);
    WAIT_UNTIL(store.applies > 0);
    add(2);
    applier_call(applier, count_call, NULL);
    end();
    assert_int_equal(store.applied_index, 0);
    assert_int_equal(told.index, 0);
    assert_int_equal(store.calls, 0);
}

static void a_full_disk_delays_it_only(void **state)
{
    (void)state;
    SET(status, -ENOSPC);
    SET(unsaved_status, -ENOSPC);
    add_some(1, 3);
    WAIT_UNTIL(store.applies > 1);
    assert_int_equal(told.index, 0);
    SET(status, 0);
    WAIT_UNTIL(told.index == 3);
    end();
}

static void a_call_finds_all_applied(void **state)
{
    (void)state;
    SET(unsaved_most, 1);
    add_some(1, 3);
    add(4);
    applier_call(applier, count_call, NULL);
    WAIT_UNTIL(store.calls > 0);
    assert_int_equal(store.called_at, 4);
    end();
}

static void a_batch_ends_after_a_walk(void **state)
{
    (void)state;
    SET(unsaved_status, -EAGAIN);
    SET(weight, WORK_WALK);
    add_some(1, 3);
    WAIT_UNTIL(told.index == 3);
    end();
    assert_int_equal(store.applies, 3);
}

/* ---- Who applies ---- */

static void the_loop_does_what_is_little(void **state)
{
    (void)state;
    add(1);
    assert_int_equal(told.index, 1); /* at once */
    add_some(2, 10);
    assert_int_equal(told.index, 11);
    assert_int_equal(store.at_once, 11);
    end();
    assert_int_equal(store.applies, 0);
}

static void what_it_leaves_is_for_the_thread(void **state)
{
    (void)state;
    SET(unsaved_most, 2);
    add_some(1, 5);
    assert_int_equal(told.index, 2);
    WAIT_UNTIL(told.index == 5);
    assert_int_equal(store.at_once, 2);
    end();
}

static void one_that_the_store_wants_saved_is_for_the_thread(void **state)
{
    (void)state;
    SET(unsaved_status, -EAGAIN);
    add(1);
    WAIT_UNTIL(told.index == 1);
    SET(unsaved_status, -EIO); /* happened to nothing: the thread finds out why */
    add(2);
    WAIT_UNTIL(told.index == 2);
    SET(unsaved_status, 0);
    struct raft_entry config = entry_at(3, RAFT_ENTRY_CONFIG);
    applier_add(applier, &config, 1);
    WAIT_UNTIL(told.index == 3);
    assert_int_equal(told.configs, 1);
    assert_int_equal(store.at_once, 0);
    end();
}

static void it_comes_after_what_the_thread_has_to_do(void **state)
{
    (void)state;
    SET(held, true);
    SET(unsaved_status, -EAGAIN);
    add_some(1, 2);
    WAIT_UNTIL(store.waiting == 1);
    SET(unsaved_status, 0);
    add(3);
    add(4);
    assert_int_equal(store.applied_index, 0);
    SET(held, false);
    WAIT_UNTIL(told.index == 4);
    assert_int_equal(store.at_once, 0);
    add(5);
    assert_int_equal(told.index, 5); /* the loop's again */
    end();
}

/* ---- Saving ---- */

static void what_is_unsaved_is_saved_when_nothing_follows(void **state)
{
    (void)state;
    uint64_t index = 0;
    for (int round = 0; round < 5; round++) {
        for (int i = 0; i < 10; i++)
            add(++index);
        WAIT_UNTIL(store.saved_index == index);
    }
    end();
}

static void what_the_thread_leaves_unsaved_is_saved_too(void **state)
{
    (void)state;
    SET(cold, true);
    SET(thread_may, true);
    add_some(1, 5);
    WAIT_UNTIL(told.index == 5 && store.saved_index == 5);
    end();
    assert_int_equal(store.applies, 0);
}

static void little_entries_are_answered_though_the_rest_finds_no_room(void **state)
{
    (void)state;
    SET(cold, true);
    SET(thread_may, true);
    SET(unsaved_most, 2);
    SET(status, -ENOSPC);
    add_some(1, 5);
    WAIT_UNTIL(told.index == 2 && store.applies > 0);
    SET(status, 0);
    WAIT_UNTIL(told.index == 5);
    end();
    assert_int_equal(store.at_once, 2);
}

/* A slow machine only makes fewer. */
static void a_steady_writer_causes_at_most_ten_saves_a_second(void **state)
{
    (void)state;
    uint64_t since_us = clock_mono_us(), index = 0;
    while (clock_mono_us() < since_us + 200 * 1000) {
        add(++index);
        nanosleep(&(struct timespec){.tv_nsec = 1000 * 1000}, NULL);
    }
    WAIT_UNTIL(store.saved_index == index);
    end();
    assert_in_range(store.saves, 1, (clock_mono_us() - since_us) / (100 * 1000));
}

static void a_save_that_fails_is_tried_again(void **state)
{
    (void)state;
    SET(save_status, -ENOSPC);
    add(1);
    WAIT_UNTIL(store.saves >= 3);
    assert_int_equal(store.saved_index, 0);
    SET(save_status, 0);
    WAIT_UNTIL(store.saved_index == 1);
    assert_int_equal(told.damages, 0);
    add(2);
    WAIT_UNTIL(store.saved_index == 2);
    end();
}

static void it_closes_with_something_unsaved(void **state)
{
    (void)state;
    SET(save_status, -ENOSPC);
    add(1);
    end();
    assert_int_equal(told.index, 1);
}

/* Otherwise its clients would take it for a member that is catching up, and stay. */
static void work_that_keeps_failing_is_no_progress(void **state)
{
    (void)state;
    SET(save_status, -EIO);
    add(1);
    WAIT_UNTIL(store.saves >= 2);
    assert_int_equal(applier_busy_ms(applier), 0);
    SET(save_status, 0);
    WAIT_UNTIL(store.saved_index == 1);
    applier_call(applier, count_call, NULL);
    WAIT_UNTIL(store.calls == 1);
    assert_true(applier_busy_ms(applier) > 0);
    end();
}

static void nor_is_garbage_that_cannot_be_freed(void **state)
{
    (void)state;
    SET(reclaim_status, -EIO);
    SET(unsaved_status, -EAGAIN);
    SET(makes, 1);
    add(1);
    WAIT_UNTIL(store.reclaims >= 2);
    assert_int_equal(applier_busy_ms(applier), 0);
    end();
}

/* ---- Damage ---- */

static void a_save_that_finds_damage_ends_it(void **state)
{
    (void)state;
    SET(save_status, -EUCLEAN);
    add(1);
    WAIT_UNTIL(told.damages > 0);
    for (uint64_t i = 2; i < 1000; i++)
        add(i);
    add_some(1000, 2);
    end();
    assert_int_equal(store.applied_index, 1);
    assert_int_equal(told.index, 1);
    assert_int_equal(told.damages, 1);
    assert_int_equal(store.saves, 1);
}

/* A snapshot has taken the store's place. */
static void repair(void *ctx)
{
    SET(status, 0);
    SET(unsaved_status, 0);
    applier_go_on(applier);
    count_call(ctx);
}

static void a_store_that_is_mended_goes_on(void **state)
{
    (void)state;
    SET(unsaved_status, -EUCLEAN);
    SET(status, -EUCLEAN);
    add(1);
    WAIT_UNTIL(told.damages > 0);
    applier_call(applier, repair, NULL);
    WAIT_UNTIL(store.calls > 0);
    add(1);
    assert_int_equal(told.index, 1);
    end();
    assert_int_equal(told.damages, 1);
}

static void a_command_of_a_newer_release_ends_it(void **state)
{
    (void)state;
    add(1);
    SET(unsaved_status, -EPROTO);
    SET(status, -EPROTO);
    add(2);
    WAIT_UNTIL(told.unknown_index == 2);
    SET(unsaved_status, 0);
    SET(status, 0);
    add_some(3, 2);
    end();
    assert_int_equal(store.applied_index, 1);
    assert_int_equal(told.index, 1);
    assert_int_equal(told.damages, 0);
}

/* ---- Garbage ---- */

static void it_is_freed_when_there_is_nothing_else(void **state)
{
    (void)state;
    SET(makes, 20);
    add(1);
    WAIT_UNTIL(store.garbage == 0);
    assert_int_equal(store.at_once, 1);
    assert_int_equal(store.reclaims, 20);
    SET(unsaved_status, -EAGAIN);
    SET(makes, 3);
    add_some(2, 2);
    WAIT_UNTIL(store.reclaims == 23);
    end();
    assert_int_equal(store.garbage, 0);
    assert_int_equal(store.applied_index, 3);
}

static void what_comes_meanwhile_waits_for_one_piece(void **state)
{
    (void)state;
    SET(makes, 1000000);
    add(1); /* which the loop does: no batch that would be made up for */
    WAIT_UNTIL(store.reclaims > 0);
    SET(held, true);
    WAIT_UNTIL(store.waiting == 1);
    add(2);
    add(3);
    unsigned before = reclaims();
    assert_int_equal(told.index, 1);
    SET(held, false);
    WAIT_UNTIL(told.index == 3);
    assert_int_equal(store.reclaims_then, before + 1);
    end(); /* which waits for no garbage */
    assert_true(store.garbage > 0);
}

static void it_is_freed_under_a_load_that_never_ends(void **state)
{
    (void)state;
    SET(makes, 1000000);
    SET(unsaved_status, -EAGAIN);
    for (uint64_t i = 1; i <= 2000; i++) {
        add(i); /* before the last one is answered */
        WAIT_UNTIL(told.index + 1 >= i);
    }
    assert_true(reclaims() > 0);
    end();
}

static void a_call_goes_before_it(void **state)
{
    (void)state;
    SET(makes, 1000000);
    SET(unsaved_status, -EAGAIN);
    SET(held, true);
    add_some(1, 2);
    WAIT_UNTIL(store.waiting == 1);
    applier_call(applier, count_call, NULL);
    SET(held, false);
    WAIT_UNTIL(store.reclaims > 0);
    assert_int_equal(store.calls, 1);
    assert_int_equal(store.reclaims_then, 0);
    end();
}

static void a_full_disk_is_left_alone_for_a_while(void **state)
{
    (void)state;
    SET(reclaim_status, -ENOSPC);
    SET(unsaved_status, -EAGAIN);
    SET(makes, 3);
    uint64_t since_us = clock_mono_us();
    add(1);
    WAIT_UNTIL(store.reclaims > 0);
    for (uint64_t i = 2; i <= 50; i++) {
        add(i);
        WAIT_UNTIL(told.index == i);
    }
    unsigned count = reclaims();
    if (clock_mono_us() - since_us < 1000000) /* else this machine has been slow */
        assert_int_equal(count, 1);
    end();
    assert_int_equal(told.damages, 0);
}

static void damage_met_there_ends_it(void **state)
{
    (void)state;
    SET(reclaim_status, -EUCLEAN);
    SET(makes, 3);
    add_some(1, 2);
    WAIT_UNTIL(told.damages > 0);
    add_some(3, 2);
    end();
    assert_int_equal(told.damages, 1);
    assert_int_equal(store.reclaims, 1);
    assert_int_equal(store.applied_index, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup(name, setup)
        T(what_was_added_is_applied_before_it_closes),
        T(a_full_disk_does_not_keep_it_from_closing),
        T(a_full_disk_delays_it_only),
        T(a_call_finds_all_applied),
        T(a_batch_ends_after_a_walk),
        T(the_loop_does_what_is_little),
        T(what_it_leaves_is_for_the_thread),
        T(one_that_the_store_wants_saved_is_for_the_thread),
        T(it_comes_after_what_the_thread_has_to_do),
        T(what_is_unsaved_is_saved_when_nothing_follows),
        T(what_the_thread_leaves_unsaved_is_saved_too),
        T(little_entries_are_answered_though_the_rest_finds_no_room),
        T(a_steady_writer_causes_at_most_ten_saves_a_second),
        T(a_save_that_fails_is_tried_again),
        T(it_closes_with_something_unsaved),
        T(work_that_keeps_failing_is_no_progress),
        T(nor_is_garbage_that_cannot_be_freed),
        T(a_save_that_finds_damage_ends_it),
        T(a_store_that_is_mended_goes_on),
        T(a_command_of_a_newer_release_ends_it),
        T(it_is_freed_when_there_is_nothing_else),
        T(what_comes_meanwhile_waits_for_one_piece),
        T(it_is_freed_under_a_load_that_never_ends),
        T(a_call_goes_before_it),
        T(a_full_disk_is_left_alone_for_a_while),
        T(damage_met_there_ends_it),
    };
    return cmocka_run_group_tests_name("applier", tests, NULL, NULL);
}
