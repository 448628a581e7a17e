/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "http/consul/presence.h"
#include "http/mount.h"

const char *mount_point(void)
{
    return "/mnt/raft";
}

json_t *reply_string(const char *text)
{
    return json_string(text);
}

/* The samples are more than a lease apart, and in each the member b is silent. */
static void sample(const char *id, const char *state, const char *term)
{
    static struct facts facts;
    facts = (struct facts){.count = 10,
                           .all = {{"id", id},
                                   {"state", state},
                                   {"term", term},
                                   {"leader", "a"},
                                   {"quorum", "yes 2/3"},
                                   {"applied_index", "100"},
                                   {"lock_lease_ms", "2"},
                                   {"member.a", "a:1 voter lag=0"},
                                   {"member.b", "b:1 voter lag=-1"},
                                   {"replica.b", "up=no"}}};
    clock_sleep_us(3000);
    presence_note(&facts);
}

static void an_election_between_samples_restarts_the_time(void **)
{
    json_t *node = json_pack("{s:s}", "member", "b");
    sample("a", "leader", "1");
    sample("a", "leader", "2");
    assert_false(presence_is_gone(node, 1000));
    for (int i = 0; i < 10; i++) /* a stall restarts the time too */
        sample("a", "leader", "2");
    assert_true(presence_is_gone(node, 1000));
    json_decref(node);
}

static void a_client_knows_its_sessions_under_a_new_name(void **)
{
    uint64_t ttl_ms;
    sample("host", "client", "0");
    json_t *node = presence_describe("", &ttl_ms);
    sample("credential", "client", "2");
    assert_true(presence_is_own_client(node));
    json_object_set_new(node, "host", json_string("another host"));
    assert_false(presence_is_own_client(node));
    json_decref(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_election_between_samples_restarts_the_time),
        cmocka_unit_test(a_client_knows_its_sessions_under_a_new_name),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
