/* SPDX-License-Identifier: MIT */
#include "raw_peer.h"

enum { TIMEOUT_MS = 60 * 1000 };

uv_loop_t loop;
static uv_timer_t timeout;
struct raft_net *net;
struct keyring *keyring;
unsigned ups;
static bool closed;

/* What protocol 6 adds: boot ID 300, a level that hello() sets, and the build. */
static const char run_6[] = "\x2c\x01\0\0\0\0\0\0"
                            "\0\0\0\0"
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

static void on_timeout(uv_timer_t *timer)
{
    (void)timer;
    fail_msg("nothing happens any more");
}

int open_net(void)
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
    uv_timer_init(&loop, &timeout);
    uv_timer_start(&timeout, on_timeout, TIMEOUT_MS, 0);
    ups = 0;
    closed = false;
    return raft_net_init(&net, &loop, &identity, &callbacks, why);
}

int setup(void **state)
{
    (void)state;
    keyring = NULL;
    return open_net();
}

int setup_with_a_key(void **state)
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

int teardown(void **state)
{
    (void)state;
    raft_net_close(net, on_closed, NULL);
    uv_close((uv_handle_t *)&timeout, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_true(closed);
    if (keyring)
        keyring_close(keyring);
    return uv_loop_close(&loop);
}

int call(void)
{
    struct sockaddr_in address;
    int bytes = sizeof(address);
    uv_tcp_getsockname(&net->listener, (struct sockaddr *)&address, &bytes);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

void send_frame(int fd, enum wire_type type, const void *body, size_t bytes)
{
    struct buf *frame = wire_frame(type, body, bytes, NULL, 0);
    assert_int_equal(write(fd, frame->data, frame->bytes), frame->bytes);
    buf_unref(frame);
}

void wait_readable(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    while (poll(&p, 1, 1) == 0)
        uv_run(&loop, UV_RUN_NOWAIT);
}

struct wire_header receive_frame(int fd, char body[WIRE_MAX_GREETING_BYTES])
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

size_t hello(uint8_t version, uint8_t level, char out[WIRE_MAX_GREETING_BYTES])
{
    size_t bytes = sizeof(hello_5) - 1;
    memcpy(out, hello_5, bytes);
    out[8] = (char)version;
    if (version >= 6) {
        memcpy(out + bytes, run_6, sizeof(run_6) - 1);
        out[bytes + 8] = (char)level;
        bytes += sizeof(run_6) - 1;
        memset(out + bytes, 0, 8); /* no boot ID of the receiver is known */
        bytes += 8;
    }
    if (version >= 7) {
        memcpy(out + bytes, "\0\0\0\0more", 8); /* it does not hold the level */
        bytes += 8;
    }
    return bytes;
}

int listen_as_node2(struct sockaddr_in *address)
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

void make_node2_a_member_at(const char *address)
{
    struct raft_config config = {
        .count = 2,
        .members = {{.id = 1, .name = "node1", .address = "127.0.0.1:1", .voter = true},
                    {.id = 2, .name = "node2", .voter = true}}};
    snprintf(config.members[1].address, RAFT_ADDRESS_BYTES, "%s", address);
    raft_net_set_members(net, &config, 99);
}

int make_node2_a_member(void)
{
    struct sockaddr_in address;
    char text[RAFT_ADDRESS_BYTES];
    int listener = listen_as_node2(&address);
    snprintf(text, sizeof(text), "127.0.0.1:%d", ntohs(address.sin_port));
    make_node2_a_member_at(text);
    return listener;
}

int accept_dial(int listener)
{
    wait_readable(listener);
    return accept(listener, NULL, NULL);
}
