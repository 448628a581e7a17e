/* SPDX-License-Identifier: MIT */
#include "raft/net/conn.h"

#include <assert.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/grow.h"
#include "base/memory.h"
#include "formats/deadlines.h"
#include "raft/net/net_state.h"

enum {
    IN_BYTES = 64 * 1024,     /* kept by an idle connection */
    OUT_PIECES = 64,          /* at first */
    WRITE_PIECES = 256,       /* in one write */
    SEALED_BYTES = 64 * 1024, /* or little more, likewise */
    /*
     * Most connections are idle between writes or elections. Keepalive probes keep them in the
     * tables of firewalls and NAT, and break a forgotten one before a request depends on it.
     */
    KEEPALIVE_IDLE_S = 10,
    KEEPALIVE_INTERVAL_S = NET_UNACKNOWLEDGED_MS / 1000,
};

_Static_assert((int)IN_BYTES <= (int)NET_SEALED_BYTES, "what a connection begins with moves there");

struct net_conn *net_conn_new(struct raft_net *net, const struct net_conn_role *role)
{
    struct net_conn *c = memory_zalloc(sizeof(*c));
    int rc = uv_tcp_init(net->loop, &c->tcp);
    assert(rc == 0);
    c->tcp.data = c;
    c->net = net;
    c->role = role;
    c->out_capacity = OUT_PIECES;
    c->out = memory_alloc(OUT_PIECES * sizeof(*c->out));
    c->deadline_ms = uv_now(net->loop) + NET_GREETING_MS;
    snprintf(c->remote, sizeof(c->remote), "an unknown address");
    c->next = net->conns;
    if (c->next)
        c->next->prev = c;
    net->conns = c;
    net->conn_count++;
    return c;
}

/* ---- Closing ---- */

static void drop_pieces(struct net_conn *c)
{
    for (uint32_t i = 0; i < c->out_count; i++)
        buf_unref(c->out[(c->out_head + i) & (c->out_capacity - 1)].buf);
    c->out_count = 0;
    c->out_bytes = 0;
}

static void on_closed(uv_handle_t *handle)
{
    struct net_conn *c = handle->data;
    struct raft_net *net = c->net;
    drop_pieces(c);
    if (c->is_unflushed)
        TAILQ_REMOVE(&net->unflushed, c, in_unflushed);
    if (c->prev)
        c->prev->next = c->next;
    else
        net->conns = c->next;
    if (c->next)
        c->next->prev = c->prev;
    tls_free(c->tls);
    memory_free(c->in);
    memory_free(c->out);
    memory_free(c);
    net->conn_count--;
    net_handle_closed(net);
}

void net_conn_close(struct net_conn *c, int status)
{
    if (c->closing)
        return;
    c->closing = true;
    c->role->on_broken(c, status);
    uv_close((uv_handle_t *)&c->tcp, on_closed);
}

/* The peer sent what no node would send. */
static void refuse_input(struct net_conn *c, const char *what)
{
    net_count_bad_input(c->net, c->remote, what);
    net_conn_close(c, 0);
}

static void resize_in(struct net_conn *c, size_t bytes)
{
    c->in = memory_realloc(c->in, bytes);
    c->in_capacity = bytes;
}

void net_conn_tick(struct net_conn *c, uint64_t now_ms)
{
    if (c->closing)
        return;
    if (c->deadline_ms && now_ms >= c->deadline_ms)
        net_conn_close(c, UV_ETIMEDOUT);
    else if (c->in_bytes && now_ms >= c->heard_ms + NET_STALL_MS)
        refuse_input(c, "an incomplete frame");
    else if (c->in_bytes == 0 && c->in_capacity > IN_BYTES)
        resize_in(c, IN_BYTES); /* not after each large frame: the next one would grow it again */
}

/* ---- Reading ---- */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    (void)suggested;
    struct net_conn *c = handle->data;
    if (c->tls)
        *buf = uv_buf_init((char *)c->net->sealed, sizeof(c->net->sealed));
    else
        *buf = uv_buf_init((char *)c->in + c->in_bytes, (unsigned)(c->in_capacity - c->in_bytes));
}

/* Before it is accepted a connection may carry no more than a greeting. */
static uint32_t most_bytes(const struct net_conn *c)
{
    return c->greeted ? WIRE_MAX_BODY_BYTES : WIRE_MAX_GREETING_BYTES;
}

/*
 * The next whole frame at `at`: its bytes, or 0 if it is not there yet. False for a frame that
 * cannot be one.
 */
static bool next_frame(struct net_conn *c, size_t at, struct wire_header *header, size_t *bytes)
{
    size_t have = c->in_bytes - at;
    *bytes = 0;
    if (have < WIRE_HEADER_BYTES)
        return true;
    wire_read_header(c->in + at, header);
    if (header->body_bytes > most_bytes(c)) {
        refuse_input(c, "a frame that is too long");
        return false;
    }
    size_t whole = WIRE_HEADER_BYTES + (size_t)header->body_bytes;
    if (have >= whole)
        *bytes = whole;
    else if (whole > c->in_capacity)
        resize_in(c, whole);
    return true;
}

static bool handle_frame(struct net_conn *c, size_t at, const struct wire_header *header)
{
    const uint8_t *body = c->in + at + WIRE_HEADER_BYTES;
    c->mid_frame = false;
    if (!wire_check(header, body)) {
        refuse_input(c, "a frame with a bad checksum");
        return false;
    }
    if (!c->role->on_frame(c, header, body)) {
        refuse_input(c, "a malformed frame");
        return false;
    }
    return !c->closing && !c->last && !c->held_for;
}

static void take_frames(struct net_conn *c)
{
    size_t at = 0;
    size_t bytes = 0;
    struct wire_header header;
    while (next_frame(c, at, &header, &bytes) && bytes > 0) {
        if (!handle_frame(c, at, &header))
            return;
        at += bytes;
    }
    if (c->closing)
        return;
    c->in_bytes -= at;
    if (at > 0)
        memmove(c->in, c->in + at, c->in_bytes);
}

/* ---- TLS ---- */

/* What this node says of that, an alert, still leaves. */
static void on_tls_failed(struct net_conn *c)
{
    if (tls_is_open(c->tls)) {
        refuse_input(c, "a corrupt TLS record");
        return;
    }
    if (!c->role->dials)
        net_refuse_unauthenticated(c, tls_refusal(c->tls));
    net_conn_flush(c);
    net_conn_close(c, UV_EACCES);
}

static void take_sealed(struct net_conn *c, const void *sealed, size_t bytes)
{
    bool was_open = tls_is_open(c->tls);
    size_t room;
    ssize_t n;
    tls_feed(c->tls, sealed, bytes);
    do {
        room = c->in_capacity - c->in_bytes;
        n = room ? tls_read(c->tls, c->in + c->in_bytes, room) : UV_ENOBUFS;
        if (n < 0)
            break;
        if (!was_open)
            memcpy(c->key_id, tls_key_id(c->tls), sizeof(c->key_id));
        c->in_bytes += (size_t)n;
        if (n > 0 && !c->held_for)
            take_frames(c);
    } while ((size_t)n == room && !c->closing && !c->last);
    if (n == UV_ENOBUFS)
        net_conn_close(c, (int)n);
    else if (n < 0)
        on_tls_failed(c);
    else if (!was_open)
        net_conn_flush(c);
}

/* False: there is nothing in clear to take. */
static bool begin(struct net_conn *c)
{
    if (c->in_bytes < TLS_FIRST_BYTES)
        return false;
    c->is_begun = true;
    if (c->role->dials || !tls_begins(c->in))
        return true;
    size_t bytes = c->in_bytes;
    memcpy(c->net->sealed, c->in, bytes);
    c->in_bytes = 0;
    c->tls = tls_answer(&c->net->keys);
    take_sealed(c, c->net->sealed, bytes);
    return false;
}

static void begin_dialled(struct net_conn *c)
{
    const struct keys *keys = &c->net->keys;
    const struct key *key = &keys->list[c->nth_key < keys->count ? c->nth_key : 0];
    memcpy(c->key_id, key->id, sizeof(c->key_id));
    if (key_is_none(key))
        return;
    c->tls = tls_dial(key);
    net_conn_flush(c);
}

bool net_conn_next_key(const struct net_conn *c, int status, unsigned *nth)
{
    bool hung_up = status == UV_EOF || status == UV_ECONNRESET;
    bool refused = status == UV_EACCES || (hung_up && c->tls && !tls_is_open(c->tls));
    *nth = refused && c->nth_key + 1 < c->net->keys.count ? c->nth_key + 1 : 0;
    return *nth > 0;
}

/* ---- From the socket ---- */

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct net_conn *c = stream->data;
    if (n < 0) {
        net_conn_close(c, (int)n);
        return;
    }
    if (n == 0 || c->last || c->closing)
        return;
    c->heard_ms = uv_now(c->net->loop);
    c->mid_frame = true;
    if (c->tls) {
        take_sealed(c, buf->base, (size_t)n);
        return;
    }
    c->in_bytes += (size_t)n;
    if (!c->held_for && (c->is_begun || begin(c)))
        take_frames(c);
}

void net_conn_resume(struct net_conn *c)
{
    c->held_for = 0;
    if (!c->closing)
        take_frames(c);
}

int net_conn_start(struct net_conn *c)
{
    int rc = uv_fileno((uv_handle_t *)&c->tcp, &c->fd);
    if (rc < 0)
        return rc;
    /*
     * If sent data stays unacknowledged, the connection times out and is reopened. Otherwise a
     * healed partition would be noticed only at TCP's next retransmission, after a long backoff.
     */
    unsigned unacknowledged_ms = NET_UNACKNOWLEDGED_MS;
    setsockopt(c->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms, sizeof(unacknowledged_ms));
    const int interval_s = KEEPALIVE_INTERVAL_S;
    uv_tcp_keepalive(&c->tcp, 1, KEEPALIVE_IDLE_S);
    setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    uv_tcp_nodelay(&c->tcp, 1);
    net_remote_text(&c->tcp, c->remote, sizeof(c->remote));
    resize_in(c, IN_BYTES);
    if (c->role->dials) {
        net_choose_address(c);
        begin_dialled(c);
    }
    return uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read);
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct net_conn *c = connect->data;
    memory_free(connect);
    if (c->closing)
        return;
    if (status == 0)
        status = net_conn_start(c);
    if (status < 0)
        net_conn_close(c, status);
    else
        c->role->on_connected(c);
}

void net_conn_dial(struct net_conn *c, const struct sockaddr *address)
{
    uv_connect_t *connect = memory_zalloc(sizeof(*connect));
    connect->data = c;
    int rc = uv_tcp_connect(connect, &c->tcp, address, on_connected);
    if (rc < 0) {
        memory_free(connect);
        net_conn_close(c, rc);
    }
}

/* ---- Writing ---- */

static void push_piece(struct net_conn *c, struct buf *buf)
{
    if (c->out_count == c->out_capacity)
        c->out = grow_ring(c->out, &c->out_capacity, sizeof(*c->out));
    c->out[(c->out_head + c->out_count++) & (c->out_capacity - 1)] = (struct net_piece){.buf = buf};
    c->out_bytes += buf->bytes;
}

void net_conn_send(struct net_conn *c, struct buf *head, struct buf *const *payloads,
                   uint32_t count)
{
    if (!c->is_unflushed)
        TAILQ_INSERT_TAIL(&c->net->unflushed, c, in_unflushed);
    c->is_unflushed = true;
    push_piece(c, head);
    for (uint32_t i = 0; i < count; i++)
        if (payloads[i] && payloads[i]->bytes)
            push_piece(c, buf_ref(payloads[i]));
}

static uint32_t gather_clear(struct net_conn *c, uv_buf_t bufs[WRITE_PIECES])
{
    uint32_t n = c->out_count < WRITE_PIECES ? c->out_count : WRITE_PIECES;
    for (uint32_t i = 0; i < n; i++) {
        struct net_piece *p = &c->out[(c->out_head + i) & (c->out_capacity - 1)];
        bufs[i] = uv_buf_init((char *)p->buf->data + p->sent_bytes, p->buf->bytes - p->sent_bytes);
    }
    return n;
}

/* The first `bytes` of the queue are written, or sealed. */
static void consume(struct net_conn *c, size_t bytes)
{
    c->out_bytes -= bytes;
    while (bytes > 0) {
        struct net_piece *p = &c->out[c->out_head];
        size_t left = p->buf->bytes - p->sent_bytes;
        if (bytes < left) {
            p->sent_bytes += (uint32_t)bytes;
            return;
        }
        bytes -= left;
        buf_unref(p->buf);
        c->out_head = (c->out_head + 1) & (c->out_capacity - 1);
        c->out_count--;
    }
}

/* Copies what goes into one record. */
static size_t join_pieces(uint8_t out[TLS_RECORD_BYTES], const uv_buf_t *bufs, uint32_t count)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < count && bytes < TLS_RECORD_BYTES; i++) {
        size_t room = TLS_RECORD_BYTES - bytes;
        size_t n = bufs[i].len < room ? bufs[i].len : room;
        memcpy(out + bytes, bufs[i].base, n);
        bytes += n;
    }
    return bytes;
}

/* The first bytes of the queue become a record. */
static bool seal(struct net_conn *c)
{
    uint8_t joined[TLS_RECORD_BYTES];
    uv_buf_t bufs[WRITE_PIECES];
    uint32_t count = gather_clear(c, bufs);
    const void *clear = bufs[0].base;
    size_t bytes = TLS_RECORD_BYTES;
    if (bufs[0].len < TLS_RECORD_BYTES) {
        bytes = join_pieces(joined, bufs, count);
        clear = joined;
    }
    bool sealed = tls_write(c->tls, clear, bytes);
    consume(c, bytes);
    return sealed;
}

static uint32_t gather_sealed(struct net_conn *c, uv_buf_t *buf)
{
    size_t bytes;
    const void *sealed = tls_sealed(c->tls, &bytes);
    if (!sealed && tls_is_open(c->tls) && c->out_count > 0) {
        for (size_t n = 0; n < SEALED_BYTES && c->out_count > 0; n += TLS_RECORD_BYTES)
            if (!seal(c)) {
                net_conn_close(c, UV_EPROTO);
                return 0;
            }
        sealed = tls_sealed(c->tls, &bytes);
    }
    *buf = uv_buf_init((char *)sealed, (unsigned)bytes);
    return sealed ? 1 : 0;
}

/* What the socket is to take next: no pieces if there is nothing. */
static uint32_t gather(struct net_conn *c, uv_buf_t bufs[WRITE_PIECES])
{
    return c->tls ? gather_sealed(c, bufs) : gather_clear(c, bufs);
}

static void note_written(struct net_conn *c, size_t bytes)
{
    if (c->tls)
        tls_sent(c->tls, bytes);
    else
        consume(c, bytes);
}

static void on_written(uv_write_t *write, int status)
{
    struct net_conn *c = write->data;
    c->writing = 0;
    if (status < 0) {
        net_conn_close(c, status);
        return;
    }
    note_written(c, c->writing_bytes);
    net_conn_flush(c);
}

/* What the socket does not take now is written when it does. */
static int write_later(struct net_conn *c, const uv_buf_t *bufs, uint32_t count)
{
    c->write.data = c;
    c->writing = count;
    c->writing_bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        c->writing_bytes += bufs[i].len;
    return uv_write(&c->write, (uv_stream_t *)&c->tcp, bufs, count, on_written);
}

void net_conn_flush(struct net_conn *c)
{
    uv_buf_t bufs[WRITE_PIECES];
    uint32_t n = 1;
    while (!c->closing && c->writing == 0 && (n = gather(c, bufs)) > 0) {
        int rc = uv_try_write((uv_stream_t *)&c->tcp, bufs, n);
        if (rc > 0)
            note_written(c, (size_t)rc);
        else if (rc != UV_EAGAIN || (rc = write_later(c, bufs, n)) < 0)
            net_conn_close(c, rc);
    }
    if (c->last && n == 0)
        net_conn_close(c, 0);
}

void raft_net_flush(struct raft_net *net)
{
    struct net_conn *c;
    while ((c = TAILQ_FIRST(&net->unflushed))) {
        TAILQ_REMOVE(&net->unflushed, c, in_unflushed);
        c->is_unflushed = false;
        net_conn_flush(c);
    }
}
