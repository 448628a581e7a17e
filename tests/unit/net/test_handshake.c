/* SPDX-License-Identifier: MIT */
/* How releases meet: a net, and a test that speaks protocol 5, 6 and 7 to it in raw bytes. */
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/level.h"
#include "raft/net/net_state.h"

enum { PATIENCE_MS = 60 * 1000 };

static uv_loop_t loop;
static uv_timer_t patience;
static struct raft_net *net;
static struct keyring *keyring;
static unsigned ups;
static bool closed;

/* What commit 7478b5e sends: node2, member 2 of cluster 7, greets node1, member 1, on lane 0. */
static const char hello_5[] = "\0raftfs\n"
                              "\x05\0"
                              "\x07\0\0\0\0\0\0\0"
                              "\x02\0\0\0\0\0\0\0"
                              "\x05\0node2"
                              "\x0b\0"
                              "127.0.0.1:2"
                              "\x01\0\0\0\0\0\0\0"
                              "\x05\0node1"
                              "\0"
                              "\x63\0\0\0\0\0\0\0";
/* What protocol 6 adds: start 300, level 1. */
static const char run_6[] = "\x2c\x01\0\0\0\0\0\0"
                            "\x01\0\0\0"
                            "\x05\0build";

static void on_peer_up(void *ctx, raft_id peer)
{
    (void)ctx, (void)peer;
    ups++;
}

static void on_peer_lost(void *ctx, raft_id peer)
{
    (void)ctx, (void)peer;
}

static bool is_removed(void *ctx, raft_id from, uint64_t config_index)
{
    (void)ctx, (void)from, (void)config_index;
    return false;
}

static uint64_t known_boot_id(void *ctx, raft_id peer)
{
    (void)ctx;
    (void)peer;
    return 0;
}

static bool on_known_boot_id(void *ctx, uint64_t boot_id)
{
    (void)ctx;
    return boot_id == 0;
}

static void on_peer_down(void *ctx, raft_id peer)
{
    (void)ctx;
    (void)peer;
}

static void on_join(void *ctx, const struct raft_net_join *join, struct raft_net_join_reply *reply)
{
    (void)ctx;
    reply->status = RAFT_JOIN_OK;
    reply->cluster = 7;
    snprintf(reply->why, sizeof(reply->why), "%s, level %u", join->name, join->run.level);
}

static void report(void *ctx, struct raft_net_report *out)
{
    (void)ctx, (void)out;
}

static void on_closed(void *ctx)
{
    (void)ctx;
    closed = true;
}

static void on_patience(uv_timer_t *timer)
{
    (void)timer;
    fail_msg("nothing happens any more");
}

static int open_net(void)
{
    char why[RAFT_NET_WHY_BYTES];
    const struct raft_net_identity identity = {.cluster = 7,
                                               .id = 1,
                                               .name = "node1",
                                               .address = "127.0.0.1:0",
                                               .boot_id = 300,
                                               .keyring = keyring};
    const struct raft_net_callbacks callbacks = {.is_removed = is_removed,
                                                 .known_boot_id = known_boot_id,
                                                 .on_known_boot_id = on_known_boot_id,
                                                 .on_peer_down = on_peer_down,
                                                 .on_join = on_join,
                                                 .report = report,
                                                 .on_peer_up = on_peer_up,
                                                 .on_peer_lost = on_peer_lost};
    uv_loop_init(&loop);
    uv_timer_init(&loop, &patience);
    uv_timer_start(&patience, on_patience, PATIENCE_MS, 0);
    ups = 0;
    closed = false;
    return raft_net_init(&net, &loop, &identity, &callbacks, why);
}

static int setup(void **state)
{
    (void)state;
    keyring = NULL;
    return open_net();
}

static int setup_with_a_key(void **state)
{
    (void)state;
    char path[] = "/tmp/raftfs-key-XXXXXX", text[KEY_TEXT_BYTES], why[KEYRING_WHY_BYTES];
    int fd = mkstemp(path);
    assert_int_equal(key_new(text), 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(keyring_open(&keyring, path, why), 0);
    close(fd);
    unlink(path);
    return open_net();
}

static int teardown(void **state)
{
    (void)state;
    raft_net_close(net, on_closed, NULL);
    uv_close((uv_handle_t *)&patience, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_true(closed);
    if (keyring)
        keyring_close(keyring);
    return uv_loop_close(&loop);
}

/* ---- Raw sockets ---- */

static int call(void)
{
    struct sockaddr_in address;
    int bytes = sizeof(address);
    uv_tcp_getsockname(&net->listener, (struct sockaddr *)&address, &bytes);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static void send_frame(int fd, enum wire_type type, const void *body, size_t bytes)
{
    struct buf *frame = wire_frame(type, body, bytes, NULL, 0);
    assert_int_equal(write(fd, frame->data, frame->bytes), frame->bytes);
    buf_unref(frame);
}

static void wait_readable(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    while (poll(&p, 1, 1) == 0)
        uv_run(&loop, UV_RUN_NOWAIT);
}

/* The next frame, which these tests expect in one piece; its body ends with a NUL. */
static struct wire_header receive_frame(int fd, char body[WIRE_MAX_GREETING_BYTES])
{
    uint8_t raw[WIRE_HEADER_BYTES];
    struct wire_header header;
    wait_readable(fd);
    assert_int_equal(read(fd, raw, sizeof(raw)), sizeof(raw));
    wire_read_header(raw, &header);
    assert_true(header.body_bytes < WIRE_MAX_GREETING_BYTES);
    assert_int_equal(read(fd, body, header.body_bytes), header.body_bytes);
    body[header.body_bytes] = '\0';
    assert_true(wire_check(&header, (uint8_t *)body));
    return header;
}

/* A hello as that version sends it; 7 has a field more than 6. Returns its bytes. */
static size_t hello(uint8_t version, uint8_t level, char out[WIRE_MAX_GREETING_BYTES])
{
    size_t bytes = sizeof(hello_5) - 1;
    memcpy(out, hello_5, bytes);
    out[8] = (char)version;
    if (version >= 6) {
        memcpy(out + bytes, run_6, sizeof(run_6) - 1);
        out[bytes + 8] = (char)level;
        bytes += sizeof(run_6) - 1;
        memset(out + bytes, 0, 8); /* no start of the receiver is known */
        bytes += 8;
    }
    if (version >= 7) {
        memcpy(out + bytes, "more", 4);
        bytes += 4;
    }
    return bytes;
}

/* ---- Who greets this node ---- */

static void every_release_is_welcome(void **state)
{
    (void)state;
    static const struct {
        uint8_t version;
        uint8_t level;
    } sent[] = {{5, 0}, {6, 1}, {7, 9}};
    assert_int_equal(raft_net_peer_level(net, 2), -1);
    for (size_t i = 0; i < sizeof(sent) / sizeof(sent[0]); i++) {
        char body[WIRE_MAX_GREETING_BYTES];
        struct raft_net_run run;
        int fd = call();
        send_frame(fd, WIRE_HELLO, body, hello(sent[i].version, sent[i].level, body));
        struct wire_header header = receive_frame(fd, body);
        assert_int_equal(header.type, WIRE_WELCOME);
        assert_int_equal(raft_net_peer_level(net, 2), sent[i].level);
        assert_int_equal(raft_net_peer_run(net, 2)->boot_id, sent[i].version == 5 ? 0 : 300);
        if (sent[i].version == 5) {
            assert_int_equal(header.body_bytes, 0);
        } else {
            assert_true(wire_get_welcome(&run, 6, (uint8_t *)body, header.body_bytes));
            assert_int_equal(run.boot_id, 300);
            assert_int_equal(run.level, LEVEL_HIGHEST);
        }
        close(fd);
    }
}

static void who_lacks_the_level_in_force_is_told_to_upgrade(void **state)
{
    (void)state;
    raft_net_set_level(net, 1);
    for (uint8_t version = 5; version <= 6; version++) {
        char body[WIRE_MAX_GREETING_BYTES];
        struct wire_denial denial;
        int fd = call();
        send_frame(fd, WIRE_HELLO, body, hello(version, 0, body));
        struct wire_header header = receive_frame(fd, body);
        assert_int_equal(header.type, version == 5 ? WIRE_REFUSED : WIRE_DENIED);
        assert_true(wire_get_denial(&denial, &header, (uint8_t *)body));
        assert_non_null(strstr(denial.why, "upgrade it to "));
        close(fd);
    }
    assert_int_equal(raft_net_peer_level(net, 2), -1);
}

static void joining_is_of_either_protocol(void **state)
{
    (void)state;
    const struct raft_net_join join = {
        .id = 3, .name = "node3", .address = "127.0.0.1:3", .run = {.level = 1}};
    for (uint16_t version = 5; version <= 6; version++) {
        uint8_t body[WIRE_MAX_GREETING_BYTES];
        char answer[WIRE_MAX_GREETING_BYTES];
        struct raft_net_join_reply reply;
        int fd = call();
        send_frame(fd, WIRE_JOIN, body, wire_put_join(body, version, &join));
        struct wire_header header = receive_frame(fd, answer);
        assert_int_equal(header.type, WIRE_JOIN_REPLY);
        assert_true(wire_get_join_reply(&reply, (uint8_t *)answer, header.body_bytes));
        assert_string_equal(reply.why, version == 5 ? "node3, level 0" : "node3, level 1");
        close(fd);
    }
}

/* ---- Whom this node greets ---- */

static const char old_refusal[] = "it speaks version 6 of the protocol, this node version 5; run "
                                  "the same raftfs on both";

static int listen_as_node2(struct sockaddr_in *address)
{
    socklen_t bytes = sizeof(*address);
    *address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)address, bytes), 0);
    assert_int_equal(listen(fd, 8), 0);
    getsockname(fd, (struct sockaddr *)address, &bytes);
    return fd;
}

static void make_node2_a_member_at(const char *address)
{
    struct raft_config config = {
        .count = 2,
        .members = {{.id = 1, .name = "node1", .address = "127.0.0.1:1", .voter = true},
                    {.id = 2, .name = "node2", .voter = true}}};
    snprintf(config.members[1].address, RAFT_ADDRESS_BYTES, "%s", address);
    raft_net_set_members(net, &config, 99);
}

/* Returns its listener. */
static int make_node2_a_member(void)
{
    struct sockaddr_in address;
    char text[RAFT_ADDRESS_BYTES];
    int listener = listen_as_node2(&address);
    snprintf(text, sizeof(text), "127.0.0.1:%d", ntohs(address.sin_port));
    make_node2_a_member_at(text);
    return listener;
}

static int answer_call(int listener)
{
    wait_readable(listener);
    return accept(listener, NULL, NULL);
}

static void an_old_peer_is_greeted_again_in_its_protocol(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    int listener = make_node2_a_member();

    int control = answer_call(listener), bulk = answer_call(listener);
    assert_int_equal(receive_frame(control, body).type, WIRE_HELLO);
    assert_int_equal(body[8], 6);
    send_frame(control, WIRE_REFUSED, old_refusal, strlen(old_refusal));
    for (int lane = 0; lane < WIRE_LANES; lane++) {
        static const char golden[] = "\0raftfs\n"
                                     "\x05\0"
                                     "\x07\0\0\0\0\0\0\0"
                                     "\x01\0\0\0\0\0\0\0"
                                     "\x05\0node1"
                                     "\x0b\0"
                                     "127.0.0.1:0"
                                     "\x02\0\0\0\0\0\0\0"
                                     "\x05\0node2"
                                     "\0"
                                     "\x63\0\0\0\0\0\0\0";
        int fd = answer_call(listener);
        struct wire_header header = receive_frame(fd, body);
        assert_int_equal(header.type, WIRE_HELLO);
        assert_int_equal(header.body_bytes, sizeof(golden) - 1);
        body[sizeof(golden) - 1 - 9] = 0; /* the lane */
        assert_memory_equal(body, golden, sizeof(golden) - 1);
        send_frame(fd, WIRE_WELCOME, NULL, 0);
    }
    while (ups == 0)
        uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(raft_net_peer_level(net, 2), -1); /* it has not greeted yet */
    struct net_peer *peer = net_peer_find(net, 2);
    net->report.index = 5;
    net_report_to(peer); /* it would not understand it */
    assert_int_equal(peer->dialled[WIRE_CONTROL]->out_count, 0);
    close(control);
    close(bulk);
    close(listener);
}

static void an_old_node_is_asked_again_in_its_protocol(void **state)
{
    (void)state;
    struct sockaddr_in address;
    char body[WIRE_MAX_GREETING_BYTES], at[RAFT_ADDRESS_BYTES];
    int listener = listen_as_node2(&address);
    const struct raft_net_join join = {.id = 1, .name = "node1", .address = "127.0.0.1:1"};
    snprintf(at, sizeof(at), "127.0.0.1:%d", ntohs(address.sin_port));
    raft_net_join_start(net, at, &join, NULL, NULL);

    int first = answer_call(listener);
    assert_int_equal(receive_frame(first, body).type, WIRE_JOIN);
    assert_int_equal(body[8], 6);
    send_frame(first, WIRE_REFUSED, old_refusal, strlen(old_refusal));
    int second = answer_call(listener);
    struct wire_header header = receive_frame(second, body);
    static const char golden[] = "\0raftfs\n"
                                 "\x05\0"
                                 "\x01\0\0\0\0\0\0\0"
                                 "\x05\0node1"
                                 "\x0b\0"
                                 "127.0.0.1:1"
                                 "\0"
                                 "\0\0\0\0\0\0\0\0";
    assert_int_equal(header.body_bytes, sizeof(golden) - 1);
    assert_memory_equal(body, golden, sizeof(golden) - 1);
    close(first);
    close(second);
    close(listener);
}

/* ---- Two starts of one node ---- */

static const struct raft_net_run first_run = {.boot_id = 300, .level = 1, .build = "build"};

/* Hears the question which start of node2 is at its address; other calls stay open. */
static int hear_search(int listener)
{
    char body[WIRE_MAX_GREETING_BYTES];
    int fd = -1;
    struct raft_net_invitation invitation;
    uint16_t version;
    struct wire_header header;
    do {
        fd = answer_call(listener);
        header = receive_frame(fd, body);
    } while (header.type != WIRE_INVITE);
    assert_true(wire_get_invitation(&invitation, &version, (uint8_t *)body, header.body_bytes));
    assert_int_equal(invitation.member, 2);
    return fd;
}

static void answer_search(int listener, const struct raft_net_run *run)
{
    uint8_t out[WIRE_MAX_GREETING_BYTES];
    int fd = hear_search(listener);
    send_frame(fd, WIRE_WELCOME, out, wire_put_welcome(out, RAFT_NET_PROTOCOL, run));
}

/* Greets as start 300 + `later` of node2, from another address than the one on file. */
static int greet_as_run(uint8_t later)
{
    char body[WIRE_MAX_GREETING_BYTES];
    size_t bytes = hello(6, 1, body);
    body[sizeof(hello_5) - 1] = (char)(0x2c + later);
    int fd = call();
    send_frame(fd, WIRE_HELLO, body, bytes);
    return fd;
}

/* Returns where node2 listens. */
static int admit_first_run(void)
{
    char body[WIRE_MAX_GREETING_BYTES];
    int listener = make_node2_a_member();
    int first = greet_as_run(0);
    answer_search(listener, &first_run);
    assert_int_equal(receive_frame(first, body).type, WIRE_WELCOME);
    return listener;
}

/* No timeout is waited for: the net's only timer stands still meanwhile. */
static void a_restarted_node_is_back_without_a_wait(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    const struct raft_net_run second_run = {.boot_id = 301, .level = 1, .build = "build"};
    int listener = admit_first_run();

    uv_timer_stop(&net->tick);
    int second = greet_as_run(1);
    answer_search(listener, &second_run);
    assert_int_equal(receive_frame(second, body).type, WIRE_WELCOME);
    assert_int_equal(raft_net_peer_run(net, 2)->boot_id, 301);
    close(second);
    close(listener);
}

static void a_second_start_is_refused_while_the_first_answers(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    struct wire_denial denial;
    int listener = admit_first_run();

    int second = greet_as_run(1), same = greet_as_run(0);
    assert_int_equal(receive_frame(same, body).type, WIRE_WELCOME); /* asks nobody */
    answer_search(listener, &first_run);
    struct wire_header header = receive_frame(second, body);
    assert_int_equal(header.type, WIRE_DENIED);
    assert_true(wire_get_denial(&denial, &header, (uint8_t *)body));
    assert_int_equal(denial.reason, WIRE_BY_DUPLICATE);
    assert_int_equal(raft_net_peer_run(net, 2)->boot_id, 300);
    close(listener);
}

/* It was heard a moment ago: it is asked again, and keeps its place. */
static void a_first_start_that_is_slow_keeps_the_second_out(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    int listener = admit_first_run();

    int second = greet_as_run(1);
    hear_search(listener);
    answer_search(listener, &first_run);
    assert_int_equal(receive_frame(second, body).type, WIRE_DENIED);
    assert_int_equal(raft_net_peer_run(net, 2)->boot_id, 300);
    close(listener);
}

static void a_second_start_is_let_in_when_the_first_is_gone(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    int listener = admit_first_run();
    close(listener);
    int second = greet_as_run(1);
    assert_int_equal(receive_frame(second, body).type, WIRE_WELCOME);
    assert_int_equal(raft_net_peer_run(net, 2)->boot_id, 301);
}

static void a_start_is_let_in_where_there_is_no_way_to_the_address_on_file(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    make_node2_a_member_at("nowhere");
    int fd = greet_as_run(0);
    assert_int_equal(receive_frame(fd, body).type, WIRE_WELCOME);
    close(fd);
}

/* ---- With a key ---- */

static void who_has_no_key_is_told_in_its_protocol(void **state)
{
    (void)state;
    const struct raft_net_join join = {.id = 3, .name = "node3", .address = "127.0.0.1:3"};
    for (uint8_t version = 5; version <= 6; version++)
        for (int joins = 0; joins <= 1; joins++) {
            char body[WIRE_MAX_GREETING_BYTES];
            struct wire_denial denial;
            int fd = call();
            if (joins)
                send_frame(fd, WIRE_JOIN, body, wire_put_join((uint8_t *)body, version, &join));
            else
                send_frame(fd, WIRE_HELLO, body, hello(version, 1, body));
            struct wire_header header = receive_frame(fd, body);
            assert_int_equal(header.type, version == 5 ? WIRE_REFUSED : WIRE_DENIED);
            assert_true(wire_get_denial(&denial, &header, (uint8_t *)body));
            assert_non_null(strstr(denial.why, "-key"));
            close(fd);
        }
    assert_int_equal(raft_net_refusals(net), 4);
    assert_null(net->peers);
}

/* Somebody on the way leads a node's connections back to itself: the key is right, the node not. */
static void its_own_greeting_is_refused(void **state)
{
    (void)state;
    struct sockaddr_in address;
    int bytes = sizeof(address);
    char text[RAFT_ADDRESS_BYTES];
    uv_tcp_getsockname(&net->listener, (struct sockaddr *)&address, &bytes);
    snprintf(text, sizeof(text), "127.0.0.1:%d", ntohs(address.sin_port));
    make_node2_a_member_at(text);
    struct net_peer *peer = net_peer_find(net, 2);
    while (peer->reported_ms == 0) /* that it was refused */
        uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(ups, 0);
    assert_false(peer->has_handshake);
    assert_int_equal(raft_net_refusals(net), 0); /* it has the key */
}

/* ---- What no node sends ---- */

static void wait_closed(int fd)
{
    char rest[4096];
    do
        wait_readable(fd);
    while (read(fd, rest, sizeof(rest)) > 0);
    close(fd);
}

static void nonsense_ends_a_connection(void **state)
{
    (void)state;
    char body[WIRE_MAX_GREETING_BYTES];
    static const uint8_t giant[WIRE_HEADER_BYTES] = {0xff, 0xff, 0xff, 0xff};
    int fd = call();
    assert_int_equal(write(fd, giant, sizeof(giant)), sizeof(giant));
    wait_closed(fd);
    fd = call(); /* greets twice */
    send_frame(fd, WIRE_HELLO, body, hello(6, 1, body));
    send_frame(fd, WIRE_HELLO, body, hello(6, 1, body));
    wait_closed(fd);
    fd = call(); /* speaks before it has greeted */
    send_frame(fd, WIRE_REPORT, body, 32);
    wait_closed(fd);
    assert_int_equal(raft_net_bad_inputs(net), 3);
}

/* What has come of a greeting when its time is over does not matter. */
static void who_greets_too_slowly_is_hung_up_on(void **state)
{
    (void)state;
    static const char clear[] = "\x40\0\0\0", tls[] = "\x16\x03\x01\x02\0\x01";
    int silent = call(), slow = call(), sealed = call();
    assert_int_equal(write(slow, clear, 4), 4);
    assert_int_equal(write(sealed, tls, 6), 6);
    wait_closed(silent);
    wait_closed(slow);
    wait_closed(sealed);
}

/* ---- A key that is removed during a handshake ---- */

static char key_path[32];

static void write_new_key(void)
{
    char text[KEY_TEXT_BYTES];
    FILE *f = fopen(key_path, "w");
    assert_int_equal(key_new(text), 0);
    fputs(text, f);
    fclose(f);
}

static int setup_with_a_key_file(void **state)
{
    (void)state;
    char why[KEYRING_WHY_BYTES];
    snprintf(key_path, sizeof(key_path), "/tmp/raftfs-key-XXXXXX");
    close(mkstemp(key_path));
    write_new_key();
    assert_int_equal(keyring_open(&keyring, key_path, why), 0);
    return open_net();
}

/* No connection times out meanwhile, so one that ends was closed for its key. */
static void replace_key(void)
{
    char why[KEYRING_WHY_BYTES];
    write_new_key();
    assert_int_equal(keyring_reread(keyring, why), 0);
    unlink(key_path);
    for (struct net_conn *c = net->conns; c; c = c->next)
        c->deadline_ms = 0;
    while (net->keys_version != keyring_version(keyring))
        uv_run(&loop, UV_RUN_ONCE);
}

static void send_sealed(int fd, struct tls *tls)
{
    size_t bytes;
    for (const void *sealed; (sealed = tls_sealed(tls, &bytes)); tls_sent(tls, bytes))
        send(fd, sealed, bytes, MSG_NOSIGNAL);
}

/* What the next bytes from the node decrypt to; -1: it has closed the connection. */
static ssize_t receive_sealed(int fd, struct tls *tls)
{
    static uint8_t sealed[4096], clear[4096];
    wait_readable(fd);
    ssize_t bytes = read(fd, sealed, sizeof(sealed));
    if (bytes <= 0)
        return -1;
    tls_feed(tls, sealed, (size_t)bytes);
    return tls_read(tls, clear, sizeof(clear));
}

static void a_removed_key_ends_accepted_handshakes(void **state)
{
    (void)state;
    enum { BEFORE_FINISHED, BEFORE_HELLO, STAGES };
    char body[WIRE_MAX_GREETING_BYTES];
    struct tls *tls[STAGES];
    int fd[STAGES];
    for (int i = 0; i < STAGES; i++) {
        fd[i] = call();
        tls[i] = tls_dial(&net->keys.list[0]);
        send_sealed(fd[i], tls[i]);
        while (!tls_is_open(tls[i]))
            assert_int_equal(receive_sealed(fd[i], tls[i]), 0);
    }
    send_sealed(fd[BEFORE_HELLO], tls[BEFORE_HELLO]);
    replace_key();
    struct buf *frame = wire_frame(WIRE_HELLO, body, hello(6, 1, body), NULL, 0);
    for (int i = 0; i < STAGES; i++) {
        assert_true(tls_write(tls[i], frame->data, frame->bytes));
        send_sealed(fd[i], tls[i]);
        assert_int_equal(receive_sealed(fd[i], tls[i]), -1);
        tls_free(tls[i]);
        close(fd[i]);
    }
    buf_unref(frame);
    assert_int_equal(raft_net_peer_level(net, 2), -1);
}

static void a_removed_key_ends_dialled_handshakes(void **state)
{
    (void)state;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t bytes = sizeof(address);
    char text[RAFT_ADDRESS_BYTES];
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, bytes), 0);
    assert_int_equal(listen(listener, 8), 0);
    getsockname(listener, (struct sockaddr *)&address, &bytes);
    snprintf(text, sizeof(text), "127.0.0.1:%d", ntohs(address.sin_port));
    make_node2_a_member_at(text);
    wait_readable(listener);
    int fd = accept(listener, NULL, NULL);
    wait_readable(fd); /* its ClientHello */
    struct keys old = net->keys;
    struct tls *tls = tls_answer(&old);
    replace_key();
    ssize_t clear_bytes;
    while ((clear_bytes = receive_sealed(fd, tls)) == 0)
        send_sealed(fd, tls);
    assert_int_equal(clear_bytes, -1); /* and not its hello */
    tls_free(tls);
    close(fd);
    close(listener);
}

/* Non-members are limited, and must not keep a new member from being dialled. */
static void a_member_is_added_to_a_full_table(void **state)
{
    (void)state;
    for (raft_id id = 100; net->peer_count < NET_MAX_PEERS; id++)
        net_peer_add(net, id, "other", "127.0.0.1:2");
    int listener = make_node2_a_member();
    const struct net_peer *peer = net_peer_find(net, 2);
    assert_true(peer && peer->member && peer->dialled[WIRE_CONTROL]);
    close(listener);
}

static void who_says_nothing_makes_room(void **state)
{
    (void)state;
    enum { MANY = NET_MAX_ACCEPTED + 2 * NET_MAX_PEERS + 50 };
    static int silent[MANY];
    char body[WIRE_MAX_GREETING_BYTES];
    for (int i = 0; i < MANY; i++) {
        silent[i] = call();
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    int fd = call();
    send_frame(fd, WIRE_HELLO, body, hello(6, 1, body));
    assert_int_equal(receive_frame(fd, body).type, WIRE_WELCOME);
    assert_true(net->conn_count <= MANY - 50 + 2);
    for (int i = 0; i < MANY; i++)
        close(silent[i]);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_release_is_welcome, setup, teardown),
        cmocka_unit_test_setup_teardown(who_lacks_the_level_in_force_is_told_to_upgrade, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_member_is_added_to_a_full_table, setup, teardown),
        cmocka_unit_test_setup_teardown(joining_is_of_either_protocol, setup, teardown),
        cmocka_unit_test_setup_teardown(an_old_peer_is_greeted_again_in_its_protocol, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_restarted_node_is_back_without_a_wait, setup, teardown),
        cmocka_unit_test_setup_teardown(a_second_start_is_refused_while_the_first_answers, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_first_start_that_is_slow_keeps_the_second_out, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_second_start_is_let_in_when_the_first_is_gone, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            a_start_is_let_in_where_there_is_no_way_to_the_address_on_file, setup, teardown),
        cmocka_unit_test_setup_teardown(an_old_node_is_asked_again_in_its_protocol, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(who_has_no_key_is_told_in_its_protocol, setup_with_a_key,
                                        teardown),
        cmocka_unit_test_setup_teardown(its_own_greeting_is_refused, setup_with_a_key, teardown),
        cmocka_unit_test_setup_teardown(nonsense_ends_a_connection, setup, teardown),
        cmocka_unit_test_setup_teardown(who_greets_too_slowly_is_hung_up_on, setup_with_a_key,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_removed_key_ends_accepted_handshakes,
                                        setup_with_a_key_file, teardown),
        cmocka_unit_test_setup_teardown(a_removed_key_ends_dialled_handshakes,
                                        setup_with_a_key_file, teardown),
        cmocka_unit_test_setup_teardown(who_says_nothing_makes_room, setup, teardown),
    };
    return cmocka_run_group_tests_name("handshake", tests, NULL, NULL);
}
