/* SPDX-License-Identifier: MIT */
/* Two TLS ends in memory: a peer with the key is accepted, and altered bytes are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "base/memory.h"
#include "raft/net/tls.h"

enum { HANDSHAKE_STEPS = 3 };

static const char first_text[] = "1111111111111111111111111111111111111111111111111111111111111111";
static const char second_text[] =
    "2222222222222222222222222222222222222222222222222222222222222222";

static struct keys first, both;
static struct tls *dialler, *dialled;

static struct keys keys_of(const char *text)
{
    struct keys keys;
    char why[KEYS_WHY_BYTES];
    assert_true(keys_parse(&keys, text, strlen(text), why));
    return keys;
}

static int setup(void **state)
{
    (void)state;
    char text[sizeof(first_text) + sizeof(second_text)];
    snprintf(text, sizeof(text), "%s\n%s", second_text, first_text);
    first = keys_of(first_text);
    both = keys_of(text);
    dialler = tls_dial(&first.list[0]);
    dialled = tls_answer(&both);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    tls_free(dialler);
    tls_free(dialled);
    return 0;
}

/* All that `from` has to send, in a new block. */
static uint8_t *take(struct tls *from, size_t *bytes)
{
    uint8_t *all = NULL;
    size_t n;
    *bytes = 0;
    for (const void *part; (part = tls_sealed(from, &n)) != NULL; tls_sent(from, n)) {
        all = memory_realloc(all, *bytes + n);
        memcpy(all + *bytes, part, n);
        *bytes += n;
    }
    return all;
}

/* Sends it on; what is read goes to `out`, of at most `capacity` bytes. */
static ssize_t pass(struct tls *from, struct tls *to, void *out, size_t capacity)
{
    size_t bytes;
    uint8_t *sealed = take(from, &bytes);
    tls_feed(to, sealed, bytes);
    ssize_t n = tls_read(to, out, capacity);
    memory_free(sealed);
    return n;
}

static void shake_hands(void)
{
    char none[8];
    assert_int_equal(pass(dialler, dialled, none, sizeof(none)), 0);
    assert_int_equal(pass(dialled, dialler, none, sizeof(none)), 0);
    assert_int_equal(pass(dialler, dialled, none, sizeof(none)), 0);
    assert_true(tls_is_open(dialler) && tls_is_open(dialled));
}

static void a_shared_key_gives_an_encrypted_channel(void **state)
{
    (void)state;
    static const char secret[] = "nobody else reads this";
    char out[sizeof(secret) + 1];
    size_t bytes;
    shake_hands();
    assert_memory_equal(tls_key_id(dialled), first.list[0].id, KEY_ID_BYTES);
    assert_true(tls_write(dialler, secret, sizeof(secret)));
    uint8_t *sealed = take(dialler, &bytes);
    assert_null(memmem(sealed, bytes, secret, sizeof(secret) - 1));
    for (size_t i = 0; i < bytes; i++) { /* a byte at a time */
        tls_feed(dialled, sealed + i, 1);
        ssize_t n = tls_read(dialled, out, sizeof(out));
        assert_int_equal(n, i + 1 < bytes ? 0 : sizeof(secret));
    }
    assert_string_equal(out, secret);
    memory_free(sealed);
}

static void another_key_is_refused(void **state)
{
    (void)state;
    char none[8];
    struct keys second = keys_of(second_text);
    tls_free(dialled);
    dialled = tls_answer(&second);
    assert_int_equal(pass(dialler, dialled, none, sizeof(none)), -1);
    assert_string_equal(tls_refusal(dialled), "it has another key");
    assert_int_equal(pass(dialled, dialler, none, sizeof(none)), -1);
    assert_false(tls_is_open(dialler) || tls_is_open(dialled));
}

/* Its id can be read on the wire: it must not do in place of the key. */
static void the_id_of_a_key_is_no_key(void **state)
{
    (void)state;
    char none[8];
    struct key forged = first.list[0];
    forged.secret[0] ^= 1;
    tls_free(dialler);
    dialler = tls_dial(&forged);
    assert_int_equal(pass(dialler, dialled, none, sizeof(none)), -1);
    assert_false(tls_is_open(dialled));
}

static void the_key_none_fails_the_handshake(void **state)
{
    (void)state;
    char none[8];
    struct keys clear = keys_of("none");
    tls_free(dialler);
    tls_free(dialled);
    dialler = tls_dial(&clear.list[0]);
    dialled = tls_answer(&clear);
    assert_int_equal(pass(dialler, dialled, none, sizeof(none)), -1);
}

static void a_reflected_handshake_is_refused(void **state)
{
    (void)state;
    char none[8];
    assert_int_equal(pass(dialler, dialler, none, sizeof(none)), -1);
}

static void a_replayed_record_is_refused(void **state)
{
    (void)state;
    char out[8];
    size_t bytes;
    shake_hands();
    assert_true(tls_write(dialler, "once", 4));
    uint8_t *sealed = take(dialler, &bytes);
    tls_feed(dialled, sealed, bytes);
    assert_int_equal(tls_read(dialled, out, sizeof(out)), 4);
    tls_feed(dialled, sealed, bytes);
    assert_int_equal(tls_read(dialled, out, sizeof(out)), -1);
    memory_free(sealed);
}

/*
 * A handshake and a record, with byte `at` altered in transit: either the connection fails or,
 * where TLS ignores that byte, the data is read intact. Returns how many bytes there were.
 */
static size_t change_byte(size_t at)
{
    char out[8] = "";
    size_t seen = 0, bytes;
    struct tls *ends[] = {tls_dial(&first.list[0]), tls_answer(&both)};
    ssize_t n = 0;
    for (int step = 0; step <= HANDSHAKE_STEPS && n == 0; step++) {
        int to = step == HANDSHAKE_STEPS ? 1 : (step + 1) % 2;
        if (step == HANDSHAKE_STEPS && !(tls_is_open(ends[0]) && tls_write(ends[0], "word", 4)))
            break;
        uint8_t *sealed = take(ends[!to], &bytes);
        if (at >= seen && at < seen + bytes)
            sealed[at - seen] ^= 0x40;
        seen += bytes;
        tls_feed(ends[to], sealed, bytes);
        n = tls_read(ends[to], out, sizeof(out));
        memory_free(sealed);
    }
    assert_true(n <= 0 || (n == 4 && memcmp(out, "word", 4) == 0));
    assert_true(n == 4 || at < seen);
    tls_free(ends[0]);
    tls_free(ends[1]);
    return seen;
}

static void a_modified_byte_is_detected(void **state)
{
    (void)state;
    size_t all = change_byte(SIZE_MAX);
    assert_in_range(all, 300, 2000);
    for (size_t at = 0; at < all; at++)
        change_byte(at);
}

static void a_connection_survives_key_updates(void **state)
{
    (void)state;
    char out[8];
    shake_hands();
    for (int i = 0; i < 200 * 1000; i++) {
        size_t bytes;
        assert_true(tls_write(dialler, &i, sizeof(i)));
        const void *sealed = tls_sealed(dialler, &bytes);
        tls_feed(dialled, sealed, bytes);
        assert_int_equal(tls_read(dialled, out, sizeof(out)), sizeof(i));
        assert_memory_equal(out, &i, sizeof(i));
        tls_sent(dialler, bytes);
    }
}

/* What is on its way to the socket stays where it is, whatever is sealed meanwhile. */
static void pending_output_does_not_move_in_memory(void **state)
{
    (void)state;
    static uint8_t data[TLS_RECORD_BYTES], out[2 * TLS_RECORD_BYTES];
    size_t bytes, rest;
    shake_hands();
    assert_true(tls_write(dialler, "a", 1));
    const void *leaving = tls_sealed(dialler, &bytes);
    for (int i = 0; i < 100; i++)
        assert_true(tls_write(dialler, data, sizeof(data)));
    tls_sent(dialler, 1);
    assert_ptr_equal(tls_sealed(dialler, &rest), (const uint8_t *)leaving + 1);
    assert_int_equal(rest, bytes - 1);
    tls_feed(dialled, leaving, bytes);
    assert_int_equal(tls_read(dialled, out, sizeof(out)), 1);
    tls_sent(dialler, rest);
    assert_int_equal(pass(dialler, dialled, out, sizeof(out)), sizeof(out));
}

/* ---- A peer with a certificate ---- */

static SSL_CTX *with_certificate(void)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
    X509_set_pubkey(certificate, key);
    assert_true(X509_sign(certificate, key, EVP_sha256()) > 0);
    assert_int_equal(SSL_CTX_use_certificate(context, certificate), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(context, key), 1);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return context;
}

static void a_certificate_is_no_key(void **state)
{
    (void)state;
    SSL_CTX *context = with_certificate();
    SSL *ssl = SSL_new(context);
    BIO *in = BIO_new(BIO_s_mem()), *out = BIO_new(BIO_s_mem());
    char none[8];
    size_t bytes;
    SSL_set_bio(ssl, in, out);
    SSL_set_accept_state(ssl);
    uint8_t *handshake = take(dialler, &bytes);
    BIO_write(in, handshake, (int)bytes);
    assert_int_equal(SSL_do_handshake(ssl), -1); /* it waits for the dialler's last word */
    char *answer;
    long answer_bytes = BIO_get_mem_data(out, &answer);
    assert_true(answer_bytes > 500);
    tls_feed(dialler, answer, (size_t)answer_bytes);
    assert_int_equal(tls_read(dialler, none, sizeof(none)), -1);
    assert_false(tls_is_open(dialler));
    memory_free(handshake);
    SSL_free(ssl);
    SSL_CTX_free(context);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_shared_key_gives_an_encrypted_channel, setup, teardown),
        cmocka_unit_test_setup_teardown(another_key_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(the_id_of_a_key_is_no_key, setup, teardown),
        cmocka_unit_test_setup_teardown(the_key_none_fails_the_handshake, setup, teardown),
        cmocka_unit_test_setup_teardown(a_reflected_handshake_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(a_replayed_record_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(a_modified_byte_is_detected, setup, teardown),
        cmocka_unit_test_setup_teardown(a_connection_survives_key_updates, setup, teardown),
        cmocka_unit_test_setup_teardown(pending_output_does_not_move_in_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(a_certificate_is_no_key, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
