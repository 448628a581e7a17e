/* SPDX-License-Identifier: MIT */
#include "raft/net/tls.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <string.h>

#include "base/array.h"
#include "base/memory.h"
#include "base/report.h"

enum {
    /* AES-GCM is safe for 2^24 records per key. A key update costs microseconds. */
    RECORDS_A_KEY = 1 << 16,
};

struct tls {
    SSL *ssl;
    tls_find_key_fn *find; /* the keys that a client may use; NULL: this node is the client */
    const void *find_ctx;
    struct key key; /* that is spoken */
    bool open;
    const char *refusal;
    uint32_t records; /* sealed under one key */

    const uint8_t *in; /* fed, not read yet */
    size_t in_bytes;
    struct array filling;
    struct array leaving;
    size_t left_bytes; /* of `leaving`, sent */
};

static SSL_CTX *context; /* one a process */
static BIO_METHOD *memory_bio;

/* ---- Bytes for OpenSSL ---- */

static int bio_read(BIO *bio, char *out, int bytes)
{
    struct tls *t = BIO_get_data(bio);
    size_t n = (size_t)bytes < t->in_bytes ? (size_t)bytes : t->in_bytes;
    BIO_clear_retry_flags(bio);
    if (n == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(out, t->in, n);
    t->in += n;
    t->in_bytes -= n;
    return (int)n;
}

static int bio_write(BIO *bio, const char *data, int bytes)
{
    struct tls *t = BIO_get_data(bio);
    array_append(&t->filling, data, (size_t)bytes);
    return bytes;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

/* ---- Keys for OpenSSL ---- */

static SSL_SESSION *session_of(SSL *ssl, const struct key *key)
{
    static const uint8_t aes_128_gcm_sha256[] = {0x13, 0x01};
    SSL_SESSION *session = SSL_SESSION_new();
    if (session && SSL_SESSION_set1_master_key(session, key->secret, sizeof(key->secret)) &&
        SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) &&
        SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION))
        return session;
    SSL_SESSION_free(session);
    return NULL;
}

static int offer_key(SSL *ssl, const EVP_MD *hash, const unsigned char **id, size_t *id_bytes,
                     SSL_SESSION **session)
{
    const struct tls *t = SSL_get_app_data(ssl);
    (void)hash;
    *id = t->key.id;
    *id_bytes = sizeof(t->key.id);
    *session = session_of(ssl, &t->key);
    return *session != NULL;
}

/* Without a session the handshake fails: there is no certificate to fall back on. */
static int find_key(SSL *ssl, const unsigned char *id, size_t bytes, SSL_SESSION **session)
{
    struct tls *t = SSL_get_app_data(ssl);
    const struct key *key = bytes == KEY_ID_BYTES ? t->find(t->find_ctx, id) : NULL;
    *session = NULL;
    if (!key || key_is_none(key)) {
        t->refusal = "it has another key";
    } else {
        t->key = *key;
        *session = session_of(ssl, key);
    }
    return 1;
}

/* ---- What all connections share ---- */

static bool configure(SSL_CTX *c)
{
    SSL_CTX_set_options(c, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_psk_use_session_callback(c, offer_key);
    SSL_CTX_set_psk_find_session_callback(c, find_key);
    return SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) &&
           SSL_CTX_set_max_proto_version(c, TLS1_3_VERSION) &&
           SSL_CTX_set_ciphersuites(c, "TLS_AES_128_GCM_SHA256") &&
           SSL_CTX_set1_groups_list(c, "X25519") && SSL_CTX_set_num_tickets(c, 0) &&
           SSL_CTX_set_max_early_data(c, 0);
}

static void make_context(void)
{
    context = SSL_CTX_new(TLS_method());
    memory_bio = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "memory");
    if (!context || !memory_bio || !configure(context) ||
        !BIO_meth_set_read(memory_bio, bio_read) || !BIO_meth_set_write(memory_bio, bio_write) ||
        !BIO_meth_set_ctrl(memory_bio, bio_control))
        report_fatal("OpenSSL does not offer TLS 1.3 with AES-128-GCM and X25519: %s",
                     ERR_reason_error_string(ERR_peek_error()));
}

/* ---- One connection ---- */

bool tls_begins(const uint8_t first[TLS_FIRST_BYTES])
{
    return first[0] == SSL3_RT_HANDSHAKE && first[1] == SSL3_VERSION_MAJOR && first[2] != 0;
}

static struct tls *new_tls(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_context);
    struct tls *t = memory_zalloc(sizeof(*t));
    t->refusal = "its TLS handshake is not that of a raftfs node";
    t->ssl = SSL_new(context);
    BIO *bio = BIO_new(memory_bio);
    if (!t->ssl || !bio)
        report_fatal("out of memory");
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    SSL_set_bio(t->ssl, bio, bio);
    SSL_set_app_data(t->ssl, t);
    return t;
}

struct tls *tls_dial(const struct key *key)
{
    struct tls *t = new_tls();
    t->key = *key;
    SSL_set_verify(t->ssl, SSL_VERIFY_PEER, NULL); /* a certificate in place of the key: refused */
    SSL_set_connect_state(t->ssl);
    SSL_do_handshake(t->ssl); /* writes ClientHello, then wants to read */
    return t;
}

struct tls *tls_answer_with(tls_find_key_fn *find, const void *ctx)
{
    struct tls *t = new_tls();
    t->find = find;
    t->find_ctx = ctx;
    SSL_set_accept_state(t->ssl);
    return t;
}

static const struct key *find_in_keys(const void *keys, const uint8_t id[KEY_ID_BYTES])
{
    return keys_find(keys, id);
}

struct tls *tls_answer(const struct keys *keys)
{
    return tls_answer_with(find_in_keys, keys);
}

void tls_free(struct tls *t)
{
    if (!t)
        return;
    SSL_free(t->ssl);
    array_free(&t->filling);
    array_free(&t->leaving);
    explicit_bzero(&t->key, sizeof(t->key));
    memory_free(t);
}

bool tls_is_open(const struct tls *t)
{
    return t->open;
}

const uint8_t *tls_key_id(const struct tls *t)
{
    return t->key.id;
}

const char *tls_refusal(const struct tls *t)
{
    return t->refusal;
}

/* ---- In ---- */

void tls_feed(struct tls *t, const void *sealed, size_t bytes)
{
    t->in = sealed;
    t->in_bytes = bytes;
}

/* False if the connection has failed. Only proof of the key completes the handshake. */
static bool check_open(struct tls *t)
{
    if (!t->open && SSL_is_init_finished(t->ssl))
        t->open = SSL_session_reused(t->ssl);
    return t->open || !SSL_is_init_finished(t->ssl);
}

ssize_t tls_read(struct tls *t, void *out, size_t bytes)
{
    size_t have = 0, n;
    bool read = true;
    while (read && have < bytes && (t->in_bytes > 0 || SSL_pending(t->ssl) > 0)) {
        read = SSL_read_ex(t->ssl, (uint8_t *)out + have, bytes - have, &n) == 1;
        have += read ? n : 0;
    }
    bool goes_on = read || SSL_get_error(t->ssl, 0) == SSL_ERROR_WANT_READ;
    if (!goes_on)
        ERR_clear_error();
    if (!check_open(t) || (!goes_on && have == 0))
        return -1;
    return (ssize_t)have;
}

/* ---- Out ---- */

bool tls_write(struct tls *t, const void *data, size_t bytes)
{
    size_t written;
    assert(t->open && bytes > 0 && bytes <= TLS_RECORD_BYTES);
    if (++t->records == RECORDS_A_KEY) {
        SSL_key_update(t->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
        t->records = 0;
    }
    if (SSL_write_ex(t->ssl, data, bytes, &written) == 1)
        return true;
    ERR_clear_error();
    return false;
}

const void *tls_sealed(struct tls *t, size_t *bytes)
{
    if (t->left_bytes == t->leaving.bytes) {
        struct array gone = t->leaving;
        t->leaving = t->filling;
        t->filling = gone;
        t->filling.bytes = t->left_bytes = 0;
    }
    *bytes = t->leaving.bytes - t->left_bytes;
    return *bytes ? t->leaving.data + t->left_bytes : NULL;
}

void tls_sent(struct tls *t, size_t bytes)
{
    t->left_bytes += bytes;
    assert(t->left_bytes <= t->leaving.bytes);
}

/* Not SSL_free_buffers(), which is unsafe after a partial record before OpenSSL 3.0.14. */
void tls_trim(struct tls *t)
{
    SSL_set_mode(t->ssl, SSL_MODE_RELEASE_BUFFERS);
    if (t->left_bytes < t->leaving.bytes || t->filling.bytes)
        return;
    array_free(&t->filling);
    array_free(&t->leaving);
    t->left_bytes = 0;
}
