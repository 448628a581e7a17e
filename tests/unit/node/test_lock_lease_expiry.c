/* SPDX-License-Identifier: MIT */
/* What a leader proposes for a silent lock holder, and when. The test plays Raft and the clocks. */
#include "../store/harness.h"

#include <stdlib.h>

#include "backend.h"
#include "base/memory.h"
#include "formats/level.h"
#include "fuse/mount.h"
#include "node/duties/lock_lease_expiry.h"

enum { HOLDER = 5 }; /* the node of the harness's session */
enum { SELF = 100, OTHER, LEASE_S = 10, LAPSE_S = 15 * 60 };
#define SECOND_US UINT64_C(1000000)

static struct lock_lease_expiry leases;
static uv_loop_t loop;
static raft_id leader;
static _Atomic uint64_t now_s; /* the store's threads read it too */
static uint64_t heard_s;       /* 0: this node has never heard the holder */
static uint64_t behind_s;      /* the clock that stamps the log */
static struct backend_change *proposed;

int __wrap_clock_gettime(clockid_t clock, struct timespec *time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = (struct timespec){.tv_sec = (time_t)now_s};
    return 0;
}

raft_id raft_driver_leader(const struct raft_driver *driver)
{
    (void)driver;
    return leader;
}

bool raft_driver_leads(const struct raft_driver *driver)
{
    return raft_driver_leader(driver) == SELF;
}

struct raft_driver_status *raft_driver_status(struct raft_driver *driver)
{
    (void)driver;
    struct raft_driver_status *status = memory_zalloc(sizeof(*status));
    status->member_count = 1;
    status->members[0].member.id = HOLDER;
    status->members[0].contact_ms = heard_s ? (int64_t)(now_s - heard_s) * 1000 : -1;
    return status;
}

void changes_submit(struct changes *changes, struct backend_change *change)
{
    (void)changes;
    proposed = change;
}

/* ---- Not reached without a mount, a client or a deposed leader ---- */

void changes_cancel(struct changes *changes, struct backend_change *change)
{
    (void)changes, (void)change;
    abort();
}

struct raft_net *raft_driver_net(const struct raft_driver *driver)
{
    (void)driver;
    abort();
}

bool raft_net_note(struct raft_net *net, raft_id to, const void *data, size_t bytes)
{
    (void)net, (void)to, (void)data, (void)bytes;
    abort();
}

uint64_t raft_driver_quorum_silence_us(const struct raft_driver *driver)
{
    (void)driver;
    abort();
}

void mount_trust_lease(struct mount *mount, uint64_t until_us)
{
    (void)mount, (void)until_us;
    abort();
}

bool mount_expire_lock_checks(struct mount *mount, uint64_t lease_us)
{
    (void)mount, (void)lease_us;
    abort();
}

/* ---- Tests ---- */

static void apply_as_leader(struct command c)
{
    static uint64_t seq;
    c.session = 2;
    c.seq = c.lowest_awaited = ++seq;
    c.time_ns = (now_s - behind_s) * SECOND_US * 1000;
    assert_int_equal(apply_as_is(&c), 0);
}

static void pass_quietly(uint64_t seconds)
{
    for (; seconds > 0; seconds--) {
        assert_null(proposed);
        lock_lease_expiry_pump(&leases, NULL, 0, NULL, ++now_s * SECOND_US);
        uv_run(&loop, UV_RUN_DEFAULT); /* the query of holders */
        lock_lease_expiry_pump(&leases, NULL, 0, NULL, now_s * SECOND_US);
    }
}

static void pass_with_changes(uint64_t seconds)
{
    for (; seconds > 0; seconds--) {
        pass_quietly(1);
        apply_as_leader((struct command){.op = COMMAND_UNLOCK});
    }
}

/* Applies it in the leader's session, and gives the start of the silence that it names. */
static uint64_t expect_after(uint64_t seconds, enum command_op op)
{
    struct command c;
    uint32_t groups[COMMAND_MAX_GROUPS];
    pass_quietly(seconds);
    assert_non_null(proposed);
    assert_true(command_decode(&c, groups, proposed->command->data, proposed->command->bytes));
    assert_int_equal(c.op, op);
    apply_as_leader(c);
    assert_int_equal(result.ended_lease, op == COMMAND_LAPSE ? STORE_LAPSED : 1);
    check_fingerprint();
    buf_unref(proposed->command);
    proposed->done(proposed, 0, &result);
    proposed = NULL;
    return (uint64_t)c.mtime_ns / SECOND_US / 1000;
}

static int setup(void **state)
{
    now_s = 1000;
    heard_s = behind_s = 0;
    leader = SELF;
    if (harness_setup(state) || apply_config("members", LEVEL_HIGHEST) ||
        apply_as_is(&(struct command){.op = COMMAND_SESSION, .incarnation = SELF, .boot = 1}) ||
        do_put(STORE_ROOT_INO, "lock", "") ||
        apply((struct command){.op = COMMAND_LOCK, .ino = result.attr.ino}))
        return -1;
    check_fingerprint();
    leases = (struct lock_lease_expiry){0};
    lock_lease_expiry_init(&leases, LEASE_S * SECOND_US, store, NULL, &loop, SELF);
    return uv_loop_init(&loop);
}

static int teardown(void **state)
{
    lock_lease_expiry_close(&leases);
    return uv_loop_close(&loop) || harness_teardown(state);
}

static void a_lapse_ends_after_15_minutes(void **state)
{
    (void)state;
    pass_with_changes(3);
    heard_s = now_s;
    assert_int_equal(expect_after(LEASE_S, COMMAND_LAPSE), heard_s);
    expect_after(LAPSE_S, COMMAND_END_LEASE);
    pass_quietly(LEASE_S);
    assert_int_equal(apply((struct command){.op = COMMAND_UNLOCK, .lease = 1}), -EOWNERDEAD);
}

static void a_silence_may_begin_before_the_election(void **state)
{
    (void)state;
    leader = OTHER;
    pass_with_changes(3);
    heard_s = now_s;
    pass_quietly(5);
    leader = SELF;
    assert_int_equal(expect_after(1 + LEASE_S, COMMAND_LAPSE), heard_s);
}

static void a_lasting_leader_has_heard_all_holders(void **state)
{
    (void)state;
    leader = OTHER;
    pass_with_changes(100);
    const uint64_t elected_s = now_s;
    leader = SELF;
    assert_in_range(elected_s - expect_after(1 + LEASE_S, COMMAND_LAPSE), LEASE_S + 2, 5 * LEASE_S);
}

static void brief_leaders_prove_nothing(void **state)
{
    (void)state;
    for (leader = OTHER; leader < OTHER + 10; leader++)
        pass_with_changes(LEASE_S);
    leader = SELF;
    assert_int_equal(expect_after(1 + LEASE_S, COMMAND_LAPSE), 0);
}

static void a_silence_begins_by_the_clock_that_stamped_the_log(void **state)
{
    (void)state;
    leader = OTHER;
    pass_with_changes(50);
    behind_s = 500;
    pass_with_changes(3);
    heard_s = now_s;
    pass_with_changes(5);
    leader = SELF;
    behind_s = 0;
    assert_in_range(expect_after(1 + LEASE_S, COMMAND_LAPSE), 0, heard_s - 500);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lapse_ends_after_15_minutes),
        TEST(a_silence_may_begin_before_the_election),
        TEST(a_lasting_leader_has_heard_all_holders),
        TEST(brief_leaders_prove_nothing),
        TEST(a_silence_begins_by_the_clock_that_stamped_the_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
