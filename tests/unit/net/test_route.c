/* SPDX-License-Identifier: MIT */
/* The order in which a peer's addresses are tried. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "raft/net/route.h"

static struct net_route recorded_at(const char *address)
{
    struct net_route route = {0};
    assert_true(route_file(&route, address));
    return route;
}

static void assert_tries(const struct net_route *route, const char *address, unsigned nth)
{
    assert_string_equal(route_address(route), address);
    assert_int_equal(route->nth, nth);
}

static void test_every_address_of_both_names_is_tried(void **state)
{
    (void)state;
    struct net_route route = recorded_at("old:1");
    assert_true(route_name(&route, "new:1"));
    for (int round = 0; round < 3; round++) {
        assert_tries(&route, "new:1", 0);
        route_failed(&route);
        assert_tries(&route, "new:1", 1);
        route_exhausted(&route);
        assert_tries(&route, "old:1", 0);
        route_failed(&route);
        route_exhausted(&route);
    }
}

static void test_a_working_address_stays_when_it_is_recorded(void **state)
{
    (void)state;
    struct net_route route = recorded_at("old:1");
    route_name(&route, "new:1");
    route_failed(&route); /* it answers at the second address of that name */
    assert_false(route_file(&route, "new:1"));
    assert_tries(&route, "new:1", 1);
    assert_false(route_file(&route, "new:1"));
    route_exhausted(&route);
    assert_tries(&route, "new:1", 0);
}

static void test_a_repeated_advertisement_changes_nothing(void **state)
{
    (void)state;
    struct net_route route = recorded_at("a:1");
    route_failed(&route);
    assert_false(route_name(&route, "a:1"));
    assert_tries(&route, "a:1", 1);
    assert_true(route_name(&route, "b:1"));
    route_failed(&route);
    assert_false(route_name(&route, "b:1"));
    assert_tries(&route, "b:1", 1);
}

static void test_a_withdrawn_address_is_not_tried(void **state)
{
    (void)state;
    struct net_route route = recorded_at("a:1");
    route_name(&route, "b:1");
    assert_true(route_name(&route, "a:1"));
    assert_tries(&route, "a:1", 0);
    route_exhausted(&route);
    assert_tries(&route, "a:1", 0);
}

static void test_a_configured_address_is_tried_before_the_advertised_one(void **state)
{
    (void)state;
    struct net_route route = recorded_at("a:1");
    route_name(&route, "b:1");
    assert_true(route_file(&route, "wrong:1"));
    assert_tries(&route, "wrong:1", 0);
    route_exhausted(&route);
    assert_tries(&route, "b:1", 0);
}

/* As a new member does, which catches up with the log. */
static void test_an_outdated_configuration_loses_no_peer(void **state)
{
    (void)state;
    struct net_route route = recorded_at("now:1");
    assert_true(route_file(&route, "then:1"));
    assert_tries(&route, "then:1", 0);
    route_exhausted(&route);
    assert_tries(&route, "now:1", 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_address_of_both_names_is_tried),
        cmocka_unit_test(test_a_working_address_stays_when_it_is_recorded),
        cmocka_unit_test(test_a_repeated_advertisement_changes_nothing),
        cmocka_unit_test(test_a_withdrawn_address_is_not_tried),
        cmocka_unit_test(test_a_configured_address_is_tried_before_the_advertised_one),
        cmocka_unit_test(test_an_outdated_configuration_loses_no_peer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
