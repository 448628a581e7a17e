/* SPDX-License-Identifier: MIT */
/* How far the log is cut, against a driver that the test plays. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "node/snapshot/compaction.h"
#include "raft/driver/member_details.h"

enum { SECOND_US = 1000 * 1000 };
enum { SELF = 1, MEMBER, LEADER };

/* The world that compaction.c sees: one member besides this node. */
static struct {
    uint64_t now_us;
    bool leads;
    uint64_t match;
    uint64_t silent_us; /* UINT64_MAX: it was not heard yet */
    uint64_t log_bytes;
    uint64_t old_index;
    uint64_t snapshot_bytes;
    uint64_t tree_bytes;
    bool catches_up;
    bool crowded;
    uint64_t reported_index; /* the member's */
    uint64_t unapplied_bytes;
    unsigned reports;    /* this node's */
    bool needs_snapshot; /* the member */
    bool is_full;
    uint8_t troubles;
    uint64_t disk_bytes;
    uint64_t down_ms;
    uint64_t snapshot_index; /* 0: as durable */
    uint64_t taking_index;
    bool needs_room;
    bool throttles;
    uint64_t cut;
} world;

static struct compaction *compaction;

bool raft_driver_leads(const struct raft_driver *d)
{
    (void)d;
    return world.leads;
}

uint64_t raft_driver_least_match(struct raft_driver *d, uint64_t contact_us, bool unheard)
{
    (void)d;
    bool counts = world.silent_us == UINT64_MAX ? unheard : world.silent_us <= contact_us;
    return counts ? world.match : UINT64_MAX;
}

uint64_t raft_driver_catching_up_index(const struct raft_driver *d)
{
    (void)d;
    return world.catches_up ? world.match : UINT64_MAX;
}

struct raft_driver_status *raft_driver_status(struct raft_driver *d)
{
    (void)d;
    struct raft_driver_status *status = memory_zalloc(sizeof(*status));
    status->leader = world.leads ? SELF : LEADER;
    status->member_count = world.leads ? 2 : 3;
    for (uint32_t i = 0; i < status->member_count; i++)
        status->members[i].member.id = SELF + i;
    status->members[MEMBER - SELF].report.index = world.reported_index;
    status->members[MEMBER - SELF].needs_snapshot = world.needs_snapshot;
    status->members[MEMBER - SELF].disk.full = world.is_full;
    status->members[MEMBER - SELF].up = world.down_ms == 0;
    status->members[MEMBER - SELF].down_ms = world.down_ms;
    status->members[MEMBER - SELF].report.disk_total_bytes = world.disk_bytes;
    status->base_index = world.cut;
    return status;
}

void raft_driver_member_details(struct raft_driver *d, const struct raft_driver_status *status,
                                struct member_details out[RAFT_MAX_MEMBERS])
{
    (void)d;
    memset(out, 0, status->member_count * sizeof(*out));
    out[MEMBER - SELF].troubles = world.troubles;
}

void raft_driver_throttle(struct raft_driver *d, bool throttles)
{
    (void)d;
    world.throttles = throttles;
}

bool raft_driver_is_crowded(const struct raft_driver *d)
{
    (void)d;
    return world.crowded;
}

void raft_driver_report_now(struct raft_driver *d)
{
    (void)d;
    world.reports++;
}

uint64_t raft_driver_unapplied_bytes(const struct raft_driver *d)
{
    (void)d;
    return world.unapplied_bytes;
}

uint64_t raft_driver_log_bytes(const struct raft_driver *d)
{
    (void)d;
    return world.log_bytes;
}

uint64_t raft_driver_log_old_index(const struct raft_driver *d)
{
    (void)d;
    return world.old_index;
}

void raft_driver_compact(struct raft_driver *d, uint64_t index)
{
    (void)d;
    world.cut = index;
}

static uint64_t cut_after(uint64_t passed_us, uint64_t needless)
{
    world.now_us += passed_us;
    struct compaction_needs needs = {.durable_index = needless,
                                     .snapshot_index =
                                         world.snapshot_index ? world.snapshot_index : needless,
                                     .taking_index = world.taking_index,
                                     .needs_room = world.needs_room,
                                     .snapshot_bytes = world.snapshot_bytes,
                                     .tree_bytes = world.tree_bytes};
    compaction_pump(compaction, NULL, &needs, world.now_us);
    return world.cut;
}

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    world.now_us = 1000 * (uint64_t)SECOND_US;
    compaction = compaction_init(SELF, 100, 0);
    compaction_applied(compaction, 100000, 1000);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    compaction_close(compaction);
    return 0;
}

static void the_newest_entries_stay(void **state)
{
    (void)state;
    assert_int_equal(cut_after(0, 200000), 100000 - 100);
    assert_int_equal(cut_after(2 * SECOND_US, 5000), 5000); /* and what is needed */
}

static void it_looks_now_and_then(void **state)
{
    (void)state;
    assert_int_equal(cut_after(0, 200000), 100000 - 100);
    compaction_applied(compaction, 200000, 1000);
    struct compaction_needs needs = {.durable_index = 200000, .snapshot_index = 200000};
    assert_int_equal(compaction_pump(compaction, NULL, &needs, world.now_us),
                     world.now_us + SECOND_US);
    assert_int_equal(world.cut, 100000 - 100);
    assert_int_equal(cut_after(SECOND_US, 200000), 200000 - 100);
    assert_int_equal(cut_after(1, 150000), 150000); /* at once, when there is news */
}

static void fewer_stay_where_they_are_large(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 90; i++) /* one of a MiB after the other */
        compaction_applied(compaction, 100000 + i, 1024 * 1024);
    assert_int_equal(cut_after(0, 200000), 100090 - 63);
}

static void a_member_that_answers_is_waited_for(void **state)
{
    (void)state;
    world.leads = true;
    world.match = 7;
    assert_int_equal(cut_after(0, 200000), 7);
    assert_int_equal(cut_after(600 * (uint64_t)SECOND_US, 200000), 7);
    world.log_bytes = (uint64_t)1 << 30;
    world.snapshot_bytes = world.log_bytes + 1; /* that one is on its way, perhaps */
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 7);
    world.log_bytes += 2; /* but not at any price */
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 100000 - 100);
}

static void one_that_catches_up_while_a_snapshot_would_take_more(void **state)
{
    (void)state;
    const uint64_t gib = (uint64_t)1 << 30;
    world.leads = world.catches_up = true;
    world.match = 7;
    world.tree_bytes = 2 * gib;
    world.log_bytes = 3 * gib - 1;
    assert_int_equal(cut_after(0, 200000), 7);
    world.catches_up = false;
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 100000 - 100);
    world.catches_up = true;
    world.log_bytes++;
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 100000 - 100);
}

/* The log has its share of 1 GiB, begins behind entry 1,000, and may grow by 2 GiB more. */
static int set_up_waiting_member(void **state)
{
    set_up(state);
    world.leads = world.needs_snapshot = true;
    world.cut = 1000;
    world.log_bytes = (uint64_t)1 << 30;
    world.tree_bytes = 2 * world.log_bytes;
    world.snapshot_index = 2000;
    return 0;
}

static void the_log_is_pinned_at_the_snapshot_that_a_member_fetches(void **state)
{
    (void)state;
    assert_int_equal(cut_after(0, 200000), 2000);
    world.snapshot_index = 3000;
    world.down_ms = 1000;
    assert_int_equal(cut_after(SECOND_US, 200000), 2000);
    world.needs_snapshot = false;
    world.catches_up = true;
    world.match = 2500;
    assert_int_equal(cut_after(SECOND_US, 200000), 2500);
    assert_true(world.throttles);
    world.match = 100000 - 100;
    assert_int_equal(cut_after(SECOND_US, 200000), 100000 - 100);
    assert_false(world.throttles);
}

static void or_at_the_one_that_is_being_taken_for_it(void **state)
{
    (void)state;
    world.snapshot_index = 999;
    world.taking_index = 4000;
    assert_int_equal(cut_after(0, 200000), 4000);
    world.snapshot_index = 4010;
    world.taking_index = 0;
    assert_int_equal(cut_after(SECOND_US, 200000), 4000);
}

static void at_the_limit_the_pin_moves_to_the_next_snapshot(void **state)
{
    (void)state;
    assert_int_equal(cut_after(0, 200000), 2000);
    world.log_bytes += world.tree_bytes;
    assert_int_equal(cut_after(SECOND_US, 200000), 100000 - 100);
    world.log_bytes -= world.tree_bytes;
    cut_after(SECOND_US, 200000);
    assert_false(world.throttles); /* while nothing is pinned */
    world.taking_index = 100000;
    compaction_applied(compaction, 150000, 1000);
    assert_int_equal(cut_after(SECOND_US, 200000), 100000);
    assert_true(world.throttles);
}

static void writers_are_throttled_only_when_the_room_for_a_pin_is_short(void **state)
{
    (void)state;
    world.log_bytes = world.log_bytes / 2 - 1;
    cut_after(0, 200000);
    assert_false(world.throttles);
    world.log_bytes++;
    cut_after(SECOND_US, 200000);
    assert_true(world.throttles);
}

static void assert_no_pin(void)
{
    world.cut = 1000;
    assert_int_equal(cut_after(SECOND_US, 200000), 100000 - 100);
    assert_false(world.throttles);
}

static void nothing_is_pinned_for_a_dead_or_too_small_member_or_on_a_full_disk(void **state)
{
    (void)state;
    world.down_ms = 3000;
    assert_no_pin();
    world.down_ms = 0;
    world.is_full = true;
    world.disk_bytes = world.tree_bytes;
    assert_no_pin();
    world.is_full = false;
    world.needs_room = true;
    assert_no_pin();
}

static void a_member_that_evicts_for_the_snapshot_gets_a_pin(void **state)
{
    (void)state;
    world.is_full = true;
    world.disk_bytes = 4 * world.tree_bytes;
    assert_int_equal(cut_after(0, 200000), 2000);
    assert_false(world.throttles); /* other programs' files may keep its disk full for ever */
}

static void nothing_is_throttled_for_a_member_that_cannot_install(void **state)
{
    (void)state;
    world.troubles = TROUBLE_INSTALL;
    assert_int_equal(cut_after(0, 200000), 2000);
    assert_false(world.throttles);
    world.troubles = TROUBLE_TIMEOUTS;
    cut_after(SECOND_US, 200000);
    assert_true(world.throttles);
    world.troubles = TROUBLE_LOST_FILES;
    assert_no_pin();
}

static void a_new_leader_throttles_for_no_member_that_it_has_not_heard(void **state)
{
    (void)state;
    world.needs_snapshot = false;
    world.catches_up = true;
    cut_after(0, 200000);
    assert_false(world.throttles);
}

static void a_follower_keeps_what_no_snapshot_can_replace(void **state)
{
    (void)state;
    const uint64_t gib = (uint64_t)1 << 30;
    world.reported_index = 7;
    world.tree_bytes = 2 * gib;
    world.log_bytes = 3 * gib - 1;
    assert_int_equal(cut_after(0, 200000), 100000 - 100);
    world.crowded = true;
    assert_int_equal(cut_after(SECOND_US, 200000), 7);
    world.log_bytes++;
    assert_int_equal(cut_after(SECOND_US, 200000), 100000 - 100);
    world.unapplied_bytes = 1; /* the tree will grow by that */
    assert_int_equal(cut_after(SECOND_US, 200000), 7);
}

static void but_only_for_a_member_that_makes_progress(void **state)
{
    (void)state;
    world.crowded = true;
    assert_int_equal(cut_after(0, 200000), 0); /* its first report may be on its way */
    for (world.reported_index = 1; world.reported_index < 4; world.reported_index++) {
        assert_int_equal(cut_after(SECOND_US, 200000), world.reported_index);
        assert_int_equal(cut_after(6 * SECOND_US, 200000), world.reported_index);
        assert_int_equal(cut_after(SECOND_US, 200000), 100000 - 100);
    }
    world.reported_index = 100000; /* time without anything to do is no standstill */
    cut_after(SECOND_US, 200000);
    cut_after(600 * SECOND_US, 200000);
    compaction_applied(compaction, 200000, 1000);
    assert_int_equal(cut_after(SECOND_US, 200000), 100000);
}

static void a_follower_reports_every_few_mib(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 16; i++) {
        world.leads = i > 8;
        compaction_applied(compaction, 100000 + i, 1024 * 1024);
        cut_after(1, 200000);
    }
    assert_int_equal(world.reports, 2);
}

static void one_that_has_gone_silent_for_a_while(void **state)
{
    (void)state;
    world.leads = true;
    world.match = 99500;
    world.silent_us = 10 * SECOND_US;
    assert_int_equal(cut_after(0, 200000), 99500);
    world.match = 7; /* much more than a restart takes */
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 100000 - 10 * 100);
    world.match = 99500;
    world.silent_us = 61 * SECOND_US;
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 100000 - 100);
}

static void a_new_leader_waits_to_hear_from_all(void **state)
{
    (void)state;
    world.leads = true;
    world.silent_us = UINT64_MAX; /* it knows of nobody what he has */
    assert_int_equal(cut_after(0, 200000), 0);
    assert_int_equal(cut_after(10 * SECOND_US, 200000), 100000 - 10 * 100);
    assert_int_equal(cut_after(60 * SECOND_US, 200000), 100000 - 100);
    world.leads = false;
    cut_after(2 * SECOND_US, 200000);
    world.leads = true; /* again: from the start */
    assert_int_equal(cut_after(2 * SECOND_US, 200000), 0);
}

/* On a disk of 800 MiB the log has 100, of which the newest entries have half. */
static void beyond_its_share_it_waits_for_no_snapshot(void **state)
{
    (void)state;
    const uint64_t mib = 1024 * 1024;
    struct compaction_needs needs = {.durable_index = 100080, .snapshot_index = 5000};
    compaction_close(compaction);
    compaction = compaction_init(SELF, 100, 800 * mib);
    for (uint64_t i = 1; i <= 90; i++)
        compaction_applied(compaction, 100000 + i, mib);
    world.log_bytes = 99 * mib;
    compaction_pump(compaction, NULL, &needs, world.now_us);
    assert_int_equal(world.cut, 5000);
    world.log_bytes = 100 * mib;
    compaction_pump(compaction, NULL, &needs, world.now_us + 2 * SECOND_US);
    assert_int_equal(world.cut, 100090 - 49);
    needs.durable_index = 100020; /* what the store lacks stays, whatever it takes */
    compaction_pump(compaction, NULL, &needs, world.now_us + 2 * SECOND_US);
    assert_int_equal(world.cut, 100020);
    world.log_bytes = 20 * mib;
    world.old_index = 100070;
    needs = (struct compaction_needs){
        .durable_index = 100089, .snapshot_index = 5000, .needs_room = true};
    compaction_pump(compaction, NULL, &needs, world.now_us + 2 * SECOND_US);
    assert_int_equal(world.cut, 100070);
    world.leads = true; /* what a member lacks stays */
    world.match = 100033;
    compaction_pump(compaction, NULL, &needs, world.now_us + 4 * SECOND_US);
    assert_int_equal(world.cut, 100033);
}

static void a_short_log_stays_whole(void **state)
{
    (void)state;
    struct compaction *young = compaction_init(SELF, 0, 0);
    compaction_applied(young, COMPACTION_KEPT_ENTRIES, 1000);
    world.cut = 99;
    compaction_pump(young, NULL,
                    &(struct compaction_needs){.durable_index = 200000, .snapshot_index = 200000},
                    world.now_us);
    assert_int_equal(world.cut, 0);
    compaction_close(young);
}

int main(void)
{
#define TEST(f)    cmocka_unit_test_setup_teardown(f, set_up, tear_down)
#define WAITING(f) cmocka_unit_test_setup_teardown(f, set_up_waiting_member, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(the_newest_entries_stay),
        TEST(it_looks_now_and_then),
        TEST(fewer_stay_where_they_are_large),
        TEST(a_member_that_answers_is_waited_for),
        TEST(one_that_catches_up_while_a_snapshot_would_take_more),
        WAITING(the_log_is_pinned_at_the_snapshot_that_a_member_fetches),
        WAITING(or_at_the_one_that_is_being_taken_for_it),
        WAITING(at_the_limit_the_pin_moves_to_the_next_snapshot),
        WAITING(nothing_is_throttled_for_a_member_that_cannot_install),
        WAITING(writers_are_throttled_only_when_the_room_for_a_pin_is_short),
        WAITING(nothing_is_pinned_for_a_dead_or_too_small_member_or_on_a_full_disk),
        WAITING(a_member_that_evicts_for_the_snapshot_gets_a_pin),
        WAITING(a_new_leader_throttles_for_no_member_that_it_has_not_heard),
        TEST(a_follower_keeps_what_no_snapshot_can_replace),
        TEST(but_only_for_a_member_that_makes_progress),
        TEST(a_follower_reports_every_few_mib),
        TEST(one_that_has_gone_silent_for_a_while),
        TEST(a_new_leader_waits_to_hear_from_all),
        TEST(beyond_its_share_it_waits_for_no_snapshot),
        TEST(a_short_log_stays_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
