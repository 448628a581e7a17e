/* SPDX-License-Identifier: MIT */
#include "feed/link.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    READ_BYTES = 64 * 1024,     /* in one iteration of the loop */
    HANDSHAKE_BYTES = 8 * 1024, /* OpenSSL would buffer far more of an unauthenticated peer's */
};

static void on_poll(uv_poll_t *poll, int status, int events);

static void watch(struct link *link)
{
    int events = (link->paused ? 0 : UV_READABLE) | (link->blocked ? UV_WRITABLE : 0);
    if (link->closing || events == link->events)
        return;
    link->events = events;
    uv_poll_start(&link->poll, events, on_poll);
}

/* ---- Out ---- */

static void seal(struct link *link)
{
    for (size_t at = 0; at < link->out.bytes && !link->error; at += TLS_RECORD_BYTES) {
        size_t left = link->out.bytes - at;
        if (!tls_write(link->tls, link->out.data + at,
                       left < TLS_RECORD_BYTES ? left : TLS_RECORD_BYTES))
            link->error = LINK_BAD_TLS;
    }
    array_free(&link->out);
}

/* False: some bytes are left. */
static bool send_sealed(struct link *link)
{
    const void *sealed;
    size_t bytes;
    while ((sealed = tls_sealed(link->tls, &bytes))) {
        ssize_t sent = send(link->fd, sealed, bytes, MSG_NOSIGNAL);
        if (sent < 0 && errno != EAGAIN && errno != EINTR)
            link->error = errno == EPIPE ? LINK_CLOSED : -errno;
        if (sent < 0)
            return false;
        tls_sent(link->tls, (size_t)sent);
    }
    tls_trim(link->tls);
    return true;
}

void link_flush(struct link *link)
{
    if (link->closing || link->error)
        return;
    if (link->open)
        seal(link);
    if (link->error || !send_sealed(link))
        link->blocked = true;
    watch(link);
}

void link_yield(struct link *link)
{
    link->blocked = true;
    watch(link);
}

/* ---- In ---- */

static int deliver(struct link *link)
{
    struct bytes_reader stream = bytes_reader(link->in.data, link->in.bytes), body;
    enum feed_framing framing = FEED_WHOLE;
    uint8_t type;
    while (!link->closing &&
           (framing = feed_next(&stream, link->most_bytes, &type, &body)) == FEED_WHOLE)
        link->callbacks->received(link, type, &body);
    link->in.bytes = bytes_left(&stream);
    memmove(link->in.data, stream.at, link->in.bytes);
    return framing == FEED_TOO_LARGE ? LINK_TOO_LARGE : 0;
}

static int decrypt(struct link *link)
{
    uint8_t plain[TLS_RECORD_BYTES];
    ssize_t bytes = sizeof(plain);
    int status = 0;
    while (status == 0 && bytes == (ssize_t)sizeof(plain) && !link->closing) {
        bytes = tls_read(link->tls, plain, sizeof(plain));
        if (bytes < 0)
            return LINK_BAD_TLS;
        link->open = tls_is_open(link->tls);
        array_append(&link->in, plain, (size_t)bytes);
        status = bytes ? deliver(link) : 0;
    }
    if (link->in.bytes == 0)
        array_free(&link->in);
    return status;
}

static int receive(struct link *link)
{
    uint8_t sealed[READ_BYTES];
    size_t most = link->open ? sizeof(sealed) : HANDSHAKE_BYTES - link->handshake_bytes;
    if (most == 0)
        return LINK_BAD_TLS;
    ssize_t bytes = recv(link->fd, sealed, most, 0);
    if (bytes < 0)
        return errno == EAGAIN || errno == EINTR ? 0 : -errno;
    if (bytes == 0)
        return LINK_CLOSED;
    link->handshake_bytes += link->open ? 0 : (size_t)bytes;
    tls_feed(link->tls, sealed, (size_t)bytes);
    int status = decrypt(link);
    tls_feed(link->tls, NULL, 0);
    if (status != LINK_BAD_TLS)
        link_flush(link); /* the handshake's next step */
    return status;
}

/* After an error, what the peer has sent before is still read: it may be a refusal. */
static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct link *link = poll->data;
    bool failed = status < 0 || link->error;
    int error = failed || (events & UV_READABLE) ? receive(link) : 0;
    if (error == 0 && failed)
        error = link->error ? link->error : LINK_CLOSED;
    if (link->closing)
        return;
    if (error) {
        link->callbacks->broken(link, link->error && error != LINK_BAD_TLS ? link->error : error);
    } else if (events & UV_WRITABLE) {
        link->blocked = false;
        link_flush(link);
        if (!link->blocked && link->callbacks->writable)
            link->callbacks->writable(link);
    }
}

void link_pause(struct link *link, bool paused)
{
    link->paused = paused;
    watch(link);
}

/* ---- Opening and closing ---- */

void link_init(struct link *link, uv_loop_t *loop, int fd, struct tls *tls, size_t most_bytes,
               const struct link_callbacks *callbacks)
{
    *link = (struct link){.fd = fd, .callbacks = callbacks, .tls = tls, .most_bytes = most_bytes};
    uv_poll_init_socket(loop, &link->poll, fd);
    link->poll.data = link;
    link_flush(link);
}

static void on_closed(uv_handle_t *handle)
{
    struct link *link = handle->data;
    close(link->fd);
    tls_free(link->tls);
    array_free(&link->in);
    array_free(&link->out);
    link->callbacks->closed(link);
}

void link_close(struct link *link)
{
    if (link->closing)
        return;
    link->closing = true;
    uv_close((uv_handle_t *)&link->poll, on_closed);
}
