/* SPDX-License-Identifier: MIT */
/* How a peer is found, when it counts as lost, and what it reports: two nets on one loop. */
#include <netdb.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "raft/net/net_state.h"

enum { PATIENCE_MS = 60 * 1000 };

struct side {
    struct raft_net *net;
    unsigned ups;
    unsigned losses;
    struct raft_net_report report; /* its own */
    struct raft_net_report heard;  /* of the other */
    unsigned reports;
    bool closed;
};

/*
 * The resolver, which libuv asks: each name stands for 127.0.0.2, where nothing listens, and for
 * 127.0.0.1.
 */
static struct sockaddr_in found_at[2];
static struct addrinfo found[2];

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **out)
{
    (void)name;
    for (int i = 0; i < 2; i++) {
        found_at[i] = (struct sockaddr_in){.sin_family = AF_INET,
                                           .sin_port = htons((uint16_t)atoi(service)),
                                           .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1 - i)};
        found[i] = (struct addrinfo){.ai_family = AF_INET,
                                     .ai_socktype = hints->ai_socktype,
                                     .ai_addrlen = sizeof(found_at[i]),
                                     .ai_addr = (struct sockaddr *)&found_at[i],
                                     .ai_next = i == 0 ? &found[1] : NULL};
    }
    *out = found;
    return 0;
}

void freeaddrinfo(struct addrinfo *list)
{
    assert_true(!list || list == found);
}

static uv_loop_t loop;
static struct side sides[2];

static void on_peer_up(void *ctx, raft_id peer)
{
    (void)peer;
    ((struct side *)ctx)->ups++;
}

static uint64_t known_boot_id(void *ctx, raft_id peer)
{
    (void)ctx;
    (void)peer;
    return 0;
}

static bool on_known_boot_id(void *ctx, uint64_t start)
{
    (void)ctx;
    return start == 0;
}

static void on_peer_down(void *ctx, raft_id peer)
{
    (void)ctx;
    (void)peer;
}

static void on_peer_lost(void *ctx, raft_id peer)
{
    (void)peer;
    ((struct side *)ctx)->losses++;
}

static bool is_removed(void *ctx, raft_id from, uint64_t config_index)
{
    (void)ctx;
    (void)from;
    (void)config_index;
    return false;
}

static void report(void *ctx, struct raft_net_report *out)
{
    *out = ((struct side *)ctx)->report;
}

static void on_report(void *ctx, raft_id from, const struct raft_net_report *report)
{
    (void)from;
    ((struct side *)ctx)->heard = *report;
    ((struct side *)ctx)->reports++;
}

static void on_join(void *ctx, const struct raft_net_join *join, struct raft_net_join_reply *reply)
{
    (void)ctx;
    (void)join;
    *reply = (struct raft_net_join_reply){.status = RAFT_JOIN_OK, .cluster = 7};
}

static void on_closed(void *ctx)
{
    ((struct side *)ctx)->closed = true;
}

static void on_patience(uv_timer_t *timer)
{
    (void)timer;
    fail_msg("nothing happens any more");
}

static void run_until(bool (*done)(void))
{
    uv_timer_t patience;
    uv_timer_init(&loop, &patience);
    uv_timer_start(&patience, on_patience, PATIENCE_MS, 0);
    while (!done())
        uv_run(&loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&patience, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
}

static struct raft_net_identity identity_of(int k, int port)
{
    struct raft_net_identity identity = {.cluster = 7, .id = (raft_id)(k + 1)};
    snprintf(identity.name, sizeof(identity.name), "node%d", k + 1);
    snprintf(identity.address, sizeof(identity.address), "127.0.0.1:%d", port);
    return identity;
}

/* A port that is free now; whoever takes it before us makes us try the next. */
static int open_side(int k)
{
    char why[RAFT_NET_WHY_BYTES];
    struct raft_net_callbacks callbacks = {.ctx = &sides[k],
                                           .is_removed = is_removed,
                                           .report = report,
                                           .on_report = on_report,
                                           .on_join = on_join,
                                           .known_boot_id = known_boot_id,
                                           .on_known_boot_id = on_known_boot_id,
                                           .on_peer_up = on_peer_up,
                                           .on_peer_down = on_peer_down,
                                           .on_peer_lost = on_peer_lost};
    for (int port = 24000 + k; port < 32000; port += 2) {
        struct raft_net_identity identity = identity_of(k, port);
        if (raft_net_init(&sides[k].net, &loop, &identity, &callbacks, why) == 0)
            return port;
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    fail_msg("no port is free: %s", why);
    return 0;
}

static bool both_up(void)
{
    return sides[0].ups >= 1 && sides[1].ups >= 1;
}

static int setup(void **state)
{
    (void)state;
    uv_loop_init(&loop);
    memset(sides, 0, sizeof(sides));
    struct raft_config config = {.count = 2};
    for (int k = 0; k < 2; k++) {
        struct raft_net_identity identity = identity_of(k, open_side(k));
        config.members[k] = (struct raft_member){.id = identity.id, .voter = true};
        memcpy(config.members[k].name, identity.name, sizeof(identity.name));
        memcpy(config.members[k].address, identity.address, sizeof(identity.address));
    }
    raft_net_set_members(sides[0].net, &config, 1);
    raft_net_set_members(sides[1].net, &config, 1);
    run_until(both_up);
    return 0;
}

static bool first_closed(void)
{
    return sides[0].closed;
}

static bool second_closed(void)
{
    return sides[1].closed;
}

static int teardown(void **state)
{
    (void)state;
    raft_net_close(sides[0].net, on_closed, &sides[0]);
    run_until(first_closed);
    if (!sides[1].closed) {
        raft_net_close(sides[1].net, on_closed, &sides[1]);
        run_until(second_closed);
    }
    return uv_loop_close(&loop);
}

static bool up_again(void)
{
    return sides[0].ups >= 2;
}

/* Both processes live: the connection is made anew, and nobody is called dead. */
static void a_broken_connection_is_no_death(void **state)
{
    (void)state;
    struct net_peer *peer = net_peer_find(sides[0].net, 2);
    for (int lane = 0; lane < WIRE_LANES; lane++) {
        int fd = -1;
        uv_fileno((uv_handle_t *)&peer->dialled[lane]->tcp, &fd);
        shutdown(fd, SHUT_RDWR);
    }
    run_until(up_again);
    assert_int_equal(sides[0].losses, 0);
    assert_int_equal(sides[1].losses, 0);
}

static bool lost(void)
{
    return sides[0].losses > 0;
}

static void nobody_listening_is_death(void **state)
{
    (void)state;
    raft_net_close(sides[1].net, on_closed, &sides[1]);
    run_until(lost);
    run_until(second_closed);
    assert_int_equal(sides[0].losses, 1);
}

static bool looked(void)
{
    return sides[0].net->report_ms != 0;
}

static bool reported(void)
{
    return sides[1].reports >= 1;
}

static bool reported_again(void)
{
    return sides[1].reports >= 2;
}

/* Has the first side look at once whether it has something to say. */
static void look_at_reports(const struct raft_net_report *report)
{
    sides[0].report = *report;
    sides[0].net->report_ms = 0;
    run_until(looked);
}

static void only_news_is_reported(void **state)
{
    (void)state;
    struct raft_net_report report = {
        .disk_total_bytes = 1000, .disk_free_bytes = 800, .index = 5, .fingerprint = 77};
    look_at_reports(&report);
    run_until(reported);
    assert_int_equal(sides[1].heard.disk_free_bytes, 800);
    assert_int_equal(sides[1].heard.index, 5);
    assert_int_equal(sides[1].heard.fingerprint, 77);
    report.disk_free_bytes = 799;
    look_at_reports(&report);
    report.disk_free_bytes = 400;
    look_at_reports(&report);
    run_until(reported_again);
    assert_int_equal(sides[1].heard.disk_free_bytes, 400);
}

static void who_comes_up_hears_the_last_report(void **state)
{
    look_at_reports(&(struct raft_net_report){
        .disk_total_bytes = 1000, .disk_free_bytes = 800, .index = 5, .fingerprint = 77});
    run_until(reported);
    a_broken_connection_is_no_death(state);
    run_until(reported_again);
    assert_int_equal(sides[1].heard.index, 5);
}

static bool has_answer;
static enum raft_net_join_status answer;

static void on_reply(void *ctx, const struct raft_net_join_reply *reply)
{
    (void)ctx;
    has_answer = true;
    answer = reply->status;
}

static bool answered(void)
{
    return has_answer;
}

static const char *port_of(int k)
{
    return strrchr(sides[k].net->identity.address, ':') + 1;
}

static void a_name_with_several_addresses(void **state)
{
    (void)state;
    struct raft_config config = {.count = 2};
    for (int k = 0; k < 2; k++) {
        config.members[k].id = (raft_id)(k + 1);
        snprintf(config.members[k].name, RAFT_NAME_BYTES, "node%d", k + 1);
        snprintf(config.members[k].address, RAFT_ADDRESS_BYTES, "host%d:%s", k, port_of(k));
    }
    raft_net_set_members(sides[0].net, &config, 2);
    run_until(up_again);

    char address[RAFT_ADDRESS_BYTES];
    snprintf(address, sizeof(address), "host1:%s", port_of(1));
    struct raft_net_join join = {.id = 3, .name = "node3", .address = "127.0.0.1:1"};
    raft_net_join_start(sides[0].net, address, &join,
                        &(struct raft_net_asker){.on_reply = on_reply});
    run_until(answered);
    assert_int_equal(answer, RAFT_JOIN_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_broken_connection_is_no_death, setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_listening_is_death, setup, teardown),
        cmocka_unit_test_setup_teardown(only_news_is_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(who_comes_up_hears_the_last_report, setup, teardown),
        cmocka_unit_test_setup_teardown(a_name_with_several_addresses, setup, teardown),
    };
    return cmocka_run_group_tests_name("peers", tests, NULL, NULL);
}
