/* SPDX-License-Identifier: MIT */
/* Majorities against a table, and against counting all subsets the slow way. */
#include "rig.h"

/* "vi": v a voter of the incoming side, o of the outgoing, b of both, l a learner. */
static struct raft_config config_of(const char *roles)
{
    struct raft_config c = {.count = (uint32_t)strlen(roles)};
    for (uint32_t i = 0; i < c.count; i++) {
        c.members[i].id = i + 1;
        c.members[i].voter = roles[i] == 'v' || roles[i] == 'b';
        c.members[i].voter_out = roles[i] == 'o' || roles[i] == 'b';
    }
    return c;
}

static void commit_table(void **state)
{
    (void)state;
    static const struct {
        const char *roles;
        uint64_t match[9];
        uint64_t commit;
    } table[] = {
        {"v", {12}, 12},
        {"vv", {12, 5}, 5},
        {"vvv", {12, 5, 6}, 6},
        {"vvv", {12, 0, 0}, 0},
        {"vvvv", {9, 8, 7, 6}, 7},
        {"vvvvv", {1, 2, 3, 4, 5}, 3},
        {"vl", {7, 100}, 7},
        {"vvvl", {7, 8, 9, 100}, 8},
        {"bbb", {4, 5, 6}, 5},
        {"vo", {9, 4}, 4},
        {"ovvv", {3, 9, 9, 9}, 3},
        {"bvvoo", {10, 10, 2, 2, 2}, 2},
        {"bvvoo", {10, 10, 2, 10, 2}, 10},
        {"l", {5}, 0},
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        struct raft_config c = config_of(table[i].roles);
        assert_int_equal(quorum_commit(&c, table[i].match), table[i].commit);
    }
}

static bool side_wins(const struct raft_config *c, const bool *yes, bool outgoing)
{
    int voters = 0, votes = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        bool voter = outgoing ? c->members[i].voter_out : c->members[i].voter;
        voters += voter;
        votes += voter && yes[i];
    }
    return voters == 0 || 2 * votes > voters;
}

/* The commit index is the largest that the members who hold it could have voted through. */
static void agrees_with_counting(void **state)
{
    (void)state;
    static const char kinds[] = "vobl";
    uint64_t rng = 1;
    for (int round = 0; round < 20000; round++) {
        char roles[8] = "v";
        uint64_t match[8], slow = 0;
        size_t count = 1 + rng % 7;
        for (size_t i = 0; i < count; i++) {
            rng = rng * 6364136223846793005u + 1442695040888963407u;
            roles[i] = i ? kinds[(rng >> 33) % 4] : 'v';
            match[i] = (rng >> 40) % 8;
        }
        roles[count] = '\0';
        struct raft_config c = config_of(roles);
        for (uint64_t index = 1; index < 8; index++) {
            bool holds[8];
            for (size_t i = 0; i < count; i++)
                holds[i] = match[i] >= index;
            bool wins = side_wins(&c, holds, false) && side_wins(&c, holds, true);
            assert_int_equal(quorum_reached(&c, holds), wins);
            if (wins)
                slow = index;
        }
        assert_int_equal(quorum_commit(&c, match), slow);
    }
}

static void nobody_is_no_quorum(void **state)
{
    (void)state;
    struct raft_config none = {0};
    bool yes[1] = {true};
    assert_false(quorum_reached(&none, yes));
    assert_int_equal(quorum_commit(&none, NULL), 0);
}

static bool has_quorum_by_the_leaders_word(const struct raft_config *config)
{
    struct rig g;
    rig_start_with(&g, (struct raft_options){.id = 3}, 0, config ? 1 : 0, 0, config);
    rig_message(&g, (struct raft_msg){.kind = RAFT_MSG_HEARTBEAT, .from = 1, .term = 1});
    assert_int_equal(raft_leader(g.core), 1);
    bool quorum = raft_has_quorum(g.core, g.now_us);
    rig_stop(&g);
    return quorum;
}

static void who_knows_no_member_knows_no_quorum(void **state)
{
    (void)state;
    struct raft_config config = rig_config("vvv");
    assert_true(has_quorum_by_the_leaders_word(&config));
    assert_false(has_quorum_by_the_leaders_word(NULL));
}

static uint64_t silence_us(const struct rig *g)
{
    return raft_quorum_silence_us(g->core, g->now_us);
}

static void silence_counts_from_the_last_heartbeat(void **state)
{
    (void)state;
    static const char *const roles[] = {"vvv", "lvv"};
    for (size_t i = 0; i < 2; i++) {
        struct rig g;
        rig_start(&g, 0, 1, roles[i]);
        const uint64_t election_us = g.core->options.election_us;
        rig_tick(&g, 1000);
        rig_message(&g, (struct raft_msg){.kind = RAFT_MSG_HEARTBEAT, .from = 2, .term = 1});
        const uint64_t heard_us = g.now_us;
        while (raft_leader(g.core)) {
            rig_tick(&g, election_us / 2);
            assert_int_equal(silence_us(&g), g.now_us - heard_us);
        }
        rig_stop(&g);
    }
}

static void a_leaders_silence_counts_from_the_last_majority(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 1, "vvvl");
    rig_lead(&g);
    rig_tick(&g, g.core->options.heartbeat_us);
    rig_echo(&g, 3);
    const uint64_t heard_us = g.now_us;
    while (raft_leader(g.core)) {
        rig_echo(&g, 4);
        rig_tick(&g, g.core->options.heartbeat_us);
        assert_int_equal(silence_us(&g), g.now_us - heard_us);
    }
    rig_stop(&g);
}

/* It has no timer, so its last step may be long ago. */
static void a_sole_voter_knows_no_silence(void **state)
{
    (void)state;
    struct rig g;
    rig_start(&g, 0, 1, "v");
    rig_lead(&g);
    g.now_us += 100 * (uint64_t)g.core->options.election_us;
    assert_int_equal(silence_us(&g), 0);
    rig_stop(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commit_table),
        cmocka_unit_test(agrees_with_counting),
        cmocka_unit_test(nobody_is_no_quorum),
        cmocka_unit_test(who_knows_no_member_knows_no_quorum),
        cmocka_unit_test(silence_counts_from_the_last_heartbeat),
        cmocka_unit_test(a_leaders_silence_counts_from_the_last_majority),
        cmocka_unit_test(a_sole_voter_knows_no_silence),
    };
    return cmocka_run_group_tests_name("quorum", tests, NULL, NULL);
}
