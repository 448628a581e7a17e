/* SPDX-License-Identifier: MIT */
/*
 * tls.h - TLS 1.3 between nodes, authenticated by a cluster key.
 *
 *     client (dials)                                             server (accepts)
 *     ClientHello: key share, ID of the key                     ->
 *                                <-  ServerHello: key share, Finished
 *     Finished; then frames (wire.h), as in plaintext           ->
 *
 * The key is an external pre-shared key (RFC 8446, 4.2.11; psk_dhe_ke). It authenticates both ends;
 * there are no certificates. Traffic keys are ephemeral, which gives forward secrecy. The only
 * cipher is TLS_AES_128_GCM_SHA256, which processors implement in hardware. There is no session
 * resumption and no early data, so recorded traffic cannot be replayed.
 *
 * Plaintext and TLS share a port. A frame begins with its length, and the first bytes of TLS, read
 * as a length, are far too large for a handshake frame.
 *
 * The key proves that the peer is a member or may become one, but not which one. So the raftfs
 * handshake inside names both ends, and is checked as in plaintext (accept.c): it refuses a
 * connection that was redirected to another node, or reflected to the client.
 *
 * The client offers one key. If the server does not have it, it closes with an alert, and the
 * client tries its next key (conn.h).
 *
 * This module does no socket I/O: bytes are fed in and taken out. A custom BIO copies directly
 * between its buffers and OpenSSL. One thread at a time.
 */
#ifndef RAFTFS_RAFT_NET_TLS_H
#define RAFTFS_RAFT_NET_TLS_H

#include <sys/types.h>

#include "raft/net/keys.h"

struct tls;

enum {
    TLS_FIRST_BYTES = 3,      /* that tell TLS from a frame */
    TLS_RECORD_BYTES = 16384, /* what one record carries at most */
};

bool tls_begins(const uint8_t first[TLS_FIRST_BYTES]);

/* The keys must outlive the connection. */
struct tls *tls_dial(const struct key *key);
struct tls *tls_answer(const struct keys *keys);

/* As tls_answer(), for many keys: `find` gives the one with that ID, or NULL. */
typedef const struct key *tls_find_key_fn(const void *ctx, const uint8_t id[KEY_ID_BYTES]);
struct tls *tls_answer_with(tls_find_key_fn *find, const void *ctx);

void tls_free(struct tls *tls);

/* Both ends have proved that they have the key; before that nothing may be written. */
bool tls_is_open(const struct tls *tls);

/* The ID of the key in use. */
const uint8_t *tls_key_id(const struct tls *tls);

/* Supplies received bytes. They must stay valid until tls_read() returns a short count. */
void tls_feed(struct tls *tls, const void *sealed, size_t bytes);

/* Decrypts. Less than `bytes`: more input is needed; -1: the peer failed to authenticate. */
ssize_t tls_read(struct tls *tls, void *out, size_t bytes);

/* Why tls_read() refused the client. */
const char *tls_refusal(const struct tls *tls);

/* Seals at most TLS_RECORD_BYTES as one record. False: the connection has failed. */
bool tls_write(struct tls *tls, const void *data, size_t bytes);

/*
 * The bytes to send, or NULL. They stay valid and in place until all of them have been reported to
 * tls_sent().
 */
const void *tls_sealed(struct tls *tls, size_t *bytes);
void tls_sent(struct tls *tls, size_t bytes);

/* Frees the buffers that are empty, for callers that keep many idle connections. */
void tls_trim(struct tls *tls);

#endif
