/* SPDX-License-Identifier: MIT */
/*
 * Three nodes take turns as leader over one store, with the simulator's clocks (sim_world.h): these
 * start at different times, drift, and may stop while their node is paused. A deposed leader may
 * not know it yet, and its proposals are applied late or never. No file may expire early, and in
 * the end all have expired.
 */
#include "../store/harness.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend.h"
#include "base/list.h"
#include "node/duties/file_expiry.h"

enum {
    NODES = 3,
    FILES = 12,
    STEPS = 800,
    SECOND = 1000 * 1000,
    SEEDS = 5,
    MAX_DRIFT_PPM = 111000, /* as in sim_swarm.c */
};

static struct node {
    struct file_expiry expiry;
    uint64_t offset_us;
    uint64_t frozen_us;
    uint64_t paused_until_us;
    int64_t drift_ppm;
    bool leads; /* or thinks so */
} nodes[NODES];
static uint64_t now_us;
static uv_loop_t loop;
static struct list sent;

static struct file {
    uint64_t ino;
    uint64_t ttl_us;
    uint64_t changed_us;
} files[FILES];

/* ---- What becomes of a proposal is the test's to say ---- */

void changes_submit(struct changes *c, struct backend_change *change)
{
    (void)c;
    list_push_back(&sent, &change->link);
}

static void finish(struct backend_change *change, int status)
{
    buf_unref(change->command);
    change->command = NULL;
    change->done(change, status, status == 0 ? &(struct store_result){0} : NULL);
}

void changes_cancel(struct changes *c, struct backend_change *change)
{
    (void)c;
    list_remove(&change->link);
    finish(change, -EINTR);
}

/* False: there was none. */
static bool settle_one(int status)
{
    struct list_link *link = list_pop_front(&sent);
    struct command c;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (!link)
        return false;
    struct backend_change *change = list_entry(link, struct backend_change, link);
    assert_true(command_decode(&c, groups, change->command->data, change->command->bytes));
    if (status == 0)
        assert_int_equal(apply(c), 0);
    finish(change, status);
    return true;
}

static void apply_or_lose_one(void)
{
    settle_one(rand() % 8 ? 0 : -ETIMEDOUT);
}

/* ---- Files ---- */

static void make_with(struct file *f, const char *name, const char *ttl, uint64_t ttl_s)
{
    do_put(STORE_ROOT_INO, name, "");
    *f = (struct file){.ino = result.attr.ino, .ttl_us = ttl_s * SECOND, .changed_us = now_us};
    assert_int_equal(apply((struct command){.op = COMMAND_SETXATTR,
                                            .ino = f->ino,
                                            .attribute = "user.raftfs.ttl",
                                            .attribute_bytes = 15,
                                            .data = ttl,
                                            .data_bytes = (uint32_t)strlen(ttl)}),
                     0);
}

static void make(struct file *f, int number)
{
    char name[16], ttl[16];
    int ttl_s = 1 + rand() % (rand() % 4 ? 10 : 1000);
    snprintf(name, sizeof(name), "%d", number);
    snprintf(ttl, sizeof(ttl), "%d", ttl_s);
    make_with(f, name, ttl, (uint64_t)ttl_s);
}

static void change(struct file *f)
{
    if (!f->ino) {
        make(f, (int)(f - files));
        return;
    }
    f->changed_us = now_us;
    assert_int_equal(do_write(f->ino, 0, "x", 1, 0), 0);
}

/* Returns how many are left. */
static int look(void)
{
    int left = 0;
    struct store_attr attr;
    for (struct file *f = files; f < files + FILES; f++) {
        if (f->ino && store_getattr(store, f->ino, &attr) < 0) {
            assert_true(now_us - f->changed_us >= f->ttl_us);
            f->ino = 0;
        }
        left += f->ino != 0;
    }
    return left;
}

/* ---- Nodes ---- */

static void start(struct node *n)
{
    *n = (struct node){.offset_us = (uint64_t)rand() * 1000,
                       .frozen_us = now_us,
                       .drift_ppm = rand() % (2 * MAX_DRIFT_PPM + 1) - MAX_DRIFT_PPM};
    file_expiry_init(&n->expiry, store, NULL, &loop);
}

static void stop(struct node *n)
{
    file_expiry_close(&n->expiry);
    uv_run(&loop, UV_RUN_DEFAULT);
}

static uint64_t clock_of(const struct node *n)
{
    int64_t went_us = (int64_t)(now_us - n->frozen_us);
    return n->offset_us + (uint64_t)(went_us + went_us * n->drift_ppm / 1000000);
}

/* The machine, and its clock with it, or the process alone. */
static void pause_for(struct node *n, uint64_t time_us)
{
    n->frozen_us += rand() % 2 ? time_us : 0;
    n->paused_until_us = now_us + time_us;
}

static void turn(struct node *n)
{
    if (now_us < n->paused_until_us)
        return;
    file_expiry_pump(&n->expiry, n->leads, clock_of(n));
    assert_int_equal(store_save(store), 0);
    while (store_has_garbage(store))
        assert_int_equal(store_reclaim(store), 0);
    if (rand() % 4)
        uv_run(&loop, UV_RUN_DEFAULT);
}

static void elect(struct node *leader)
{
    for (int n = 0; n < NODES; n++)
        nodes[n].leads = nodes[n].leads && rand() % 2;
    leader->leads = true;
}

static void disturb(int rarity)
{
    struct node *n = &nodes[rand() % NODES];
    switch (rand() % rarity) {
    case 0:
        stop(n);
        start(n);
        break;
    case 1:
    case 2:
        if (now_us >= n->paused_until_us)
            pause_for(n, (uint64_t)(rand() % (100 * SECOND)));
        break;
    case 3:
    case 4:
    case 5:
        elect(n);
        break;
    default:
        break;
    }
}

/* Returns how many files were to expire, which is settled with this status. */
static int pump_all(int status)
{
    int count = 0;
    turn(&nodes[0]);
    uv_run(&loop, UV_RUN_DEFAULT);
    while (settle_one(status))
        count++;
    return count;
}

static void run(unsigned seed, int rarity)
{
    srand(seed);
    for (int n = 0; n < NODES; n++)
        start(&nodes[n]);
    for (int step = 0; step < STEPS; step++) {
        now_us += (uint64_t)(rand() % (rand() % 64 ? SECOND : 300 * SECOND));
        if (rand() % 3 == 0)
            change(&files[rand() % FILES]);
        disturb(rarity);
        for (int n = 0; n < NODES; n++)
            if (rand() % 4)
                turn(&nodes[n]);
        if (rand() % 2)
            apply_or_lose_one();
        look();
    }
    elect(&nodes[0]);
    for (int step = 0; look() > 0; step++) {
        assert_true(step < 3000);
        now_us += SECOND;
        turn(&nodes[0]);
        apply_or_lose_one();
    }
    for (int n = 0; n < NODES; n++)
        stop(&nodes[n]);
}

static int setup(void **state)
{
    list_init(&sent);
    uv_loop_init(&loop);
    return harness_setup(state) || apply_config("members", 2);
}

static int teardown(void **state)
{
    assert_int_equal(uv_loop_close(&loop), 0);
    return harness_teardown(state);
}

static void every_file_expires_and_none_early(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++)
        run(seed, 100);
}

/* With so many restarts that most files expire by replicated time. */
static void ticks_expire_no_file_early(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++)
        run(seed, seed % 2 ? 6 : 100);
}

/* Returns how long a file lives while every node restarts this often, in turn or all at once. */
static uint64_t lifetime_us(uint64_t ttl_s, uint64_t uptime_us, uint64_t step_us, bool in_turn)
{
    char ttl[24];
    snprintf(ttl, sizeof(ttl), "%ju", (uintmax_t)ttl_s);
    for (int n = 0; n < NODES; n++)
        start(&nodes[n]);
    make_with(&files[0], "f", ttl, ttl_s);
    uint64_t began_us = now_us, steps = uptime_us / step_us;
    for (uint64_t step = 1; look() > 0; step++) {
        assert_true(now_us - began_us < 3 * files[0].ttl_us);
        now_us += step_us;
        for (int n = 0; n < NODES; n++) {
            if ((step + (in_turn ? (uint64_t)n * steps / NODES : 0)) % steps == 0) {
                stop(&nodes[n]);
                start(&nodes[n]);
            }
        }
        if (!nodes[0].leads && !nodes[1].leads && !nodes[2].leads)
            nodes[rand() % NODES].leads = true;
        for (int n = 0; n < NODES; n++)
            turn(&nodes[n]);
        uv_run(&loop, UV_RUN_DEFAULT);
        while (settle_one(0))
            ;
        for (int heartbeat = 0; heartbeat < 2 && step_us > SECOND; heartbeat++) {
            now_us += SECOND / 10;
            for (int n = 0; n < NODES; n++)
                turn(&nodes[n]);
        }
    }
    for (int n = 0; n < NODES; n++)
        stop(&nodes[n]);
    return now_us - began_us;
}

/* Clocks are up to a ninth slow here, on top of the margin for fast ones. */
static void a_ttl_outlasts_restarts(void **state)
{
    (void)state;
    const uint64_t hour_us = 3600ull * SECOND, day_us = 24 * hour_us;
    srand(1);
    for (int in_turn = 0; in_turn < 2; in_turn++) {
        assert_in_range(lifetime_us(10, 6 * SECOND, SECOND / 20, in_turn), 10 * SECOND,
                        20 * SECOND);
        assert_in_range(lifetime_us(60 * 86400, 30 * day_us, 12 * hour_us, in_turn), 60 * day_us,
                        90 * day_us);
    }
}

static void no_ticks_without_a_ttl(void **state)
{
    (void)state;
    start(&nodes[0]);
    nodes[0].leads = true;
    for (int i = 0; i < 10; i++) {
        now_us += 3600ull * SECOND;
        assert_int_equal(pump_all(0), 0);
    }
    stop(&nodes[0]);
}

/* The next ones at once, those that failed in the next look. */
static void many_files_expire_in_batches(void **state)
{
    (void)state;
    enum { MANY = 2 * FILE_EXPIRY_AT_ONCE + 1 };
    struct file file;
    srand(1);
    start(&nodes[0]);
    nodes[0].leads = true;
    for (int i = 0; i < MANY; i++)
        make(&file, i);
    pump_all(0);
    now_us += SECOND;
    pump_all(0);
    now_us += 2000ull * SECOND;
    assert_int_equal(pump_all(0), FILE_EXPIRY_AT_ONCE);
    assert_int_equal(pump_all(0), FILE_EXPIRY_AT_ONCE);
    assert_int_equal(pump_all(-ETIMEDOUT), 1);
    assert_int_equal(pump_all(0), 0);
    now_us += 2 * SECOND;
    assert_int_equal(pump_all(0), 1);
    stop(&nodes[0]);
}

/* ---- Ages ---- */

static void an_age_is_never_too_high_nor_much_too_low(void **state)
{
    (void)state;
    static struct ages ages;
    static uint64_t applied_us[200000];
    uint64_t at_us = 1, count = sizeof(applied_us) / sizeof(applied_us[0]);
    srand(1);
    for (uint64_t index = 1; index < count; index++) {
        applied_us[index] = at_us;
        at_us += 1 + (uint64_t)rand() % SECOND;
        ages_note(&ages, index, at_us);
    }
    assert_true(ages.count < AGES_SAMPLES / 2);
    for (uint64_t age_us = SECOND; age_us < at_us; age_us += age_us / 10) {
        uint64_t index = ages_reached(&ages, age_us, at_us);
        assert_true(at_us - applied_us[index] >= age_us);
        assert_true(at_us - applied_us[index + 1] <= age_us + age_us / 32 + 2 * SECOND);
    }
    assert_int_equal(ages_reached(&ages, at_us, at_us), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_file_expires_and_none_early, setup, teardown),
        cmocka_unit_test_setup_teardown(ticks_expire_no_file_early, setup, teardown),
        cmocka_unit_test_setup_teardown(a_ttl_outlasts_restarts, setup, teardown),
        cmocka_unit_test_setup_teardown(no_ticks_without_a_ttl, setup, teardown),
        cmocka_unit_test_setup_teardown(many_files_expire_in_batches, setup, teardown),
        cmocka_unit_test(an_age_is_never_too_high_nor_much_too_low),
    };
    return cmocka_run_group_tests_name("file_expiry", tests, NULL, NULL);
}
