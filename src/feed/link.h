/* SPDX-License-Identifier: MIT */
/*
 * link.h - one TLS connection between a client and a member: messages in, messages out.
 *
 * The owner appends messages to `out` (protocol.h) and calls link_flush(). What the socket does not
 * take waits here, and a sender of much data stops while link_is_blocked(). So a peer that never
 * reads costs about one TLS record of memory, and an idle link holds no buffer at all.
 *
 * After LINK_BAD_TLS the alert that tells the peer is sent only if the owner calls link_flush().
 *
 * A link is embedded in its owner. Callbacks run only from the event loop, never from a call below.
 * Thread: that loop's.
 */
#ifndef RAFTFS_FEED_LINK_H
#define RAFTFS_FEED_LINK_H

#include <uv.h>

#include "feed/protocol.h"
#include "raft/net/tls.h"

struct link;

enum {
    LINK_CLOSED = -ECONNRESET,    /* by the peer */
    LINK_BAD_TLS = -EKEYREJECTED, /* before the link is open: there is no common key */
    LINK_TOO_LARGE = -EMSGSIZE,
};

struct link_callbacks {
    void (*received)(struct link *link, uint8_t type, struct bytes_reader *body);
    void (*writable)(struct link *link);           /* optional: unblocked, or after link_yield() */
    void (*broken)(struct link *link, int status); /* a negative errno; call link_close() */
    void (*closed)(struct link *link);             /* the owner may free it */
};

struct link {
    uv_poll_t poll;
    int fd;
    int events; /* that are polled */
    const struct link_callbacks *callbacks;
    struct tls *tls;
    size_t most_bytes;      /* of a received body */
    size_t handshake_bytes; /* received before it was open */
    struct array in;
    struct array out;
    bool open; /* both ends have proved that they have the key; until then `out` waits */
    bool blocked;
    bool paused;
    bool closing;
    int error; /* of a write; the next poll reports it */
};

/* Takes over `tls` and `fd`, a non-blocking socket that may still be connecting. */
void link_init(struct link *link, uv_loop_t *loop, int fd, struct tls *tls, size_t most_bytes,
               const struct link_callbacks *callbacks);

/* No callback but `closed` runs afterwards. Harmless on a link that is closing. */
void link_close(struct link *link);

void link_flush(struct link *link);

static inline bool link_is_blocked(const struct link *link)
{
    return link->blocked || link->closing;
}

/* Blocks the link until the next poll, so that other links get their turn. */
void link_yield(struct link *link);

/* Stops or resumes reading. Messages that were read already are still delivered. */
void link_pause(struct link *link, bool paused);

#endif
