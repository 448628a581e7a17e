/* SPDX-License-Identifier: MIT */
#include "http/certificate.h"

#include <gnutls/x509.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "base/report.h"
#include "base/text.h"

enum {
    DAY_S = 24 * 60 * 60,
    WARNING_S = 14 * DAY_S,
    CLOCK_SKEW_S = 5 * 60, /* the issuer's clock may be ahead */
    DATE_BYTES = 32,
};

struct pair {
    gnutls_certificate_credentials_t credentials; /* NULL: there is no TLS */
    time_t valid_from;                            /* of the server's own certificate */
    time_t start, expiry;
    bool issuer_expires_first; /* then `start` and `expiry` are the issuer's */
};

enum age { AGE_FRESH, AGE_EXPIRING, AGE_EXPIRED };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* `current`; main reads without it */
static struct pair current;
static const char *current_path;
static _Atomic bool outdated;
static enum age reported_age;
static time_t reported_at;

/* ---- Handshakes ---- */

/* Copies of what a pair holds. */
struct parts {
    gnutls_x509_crt_t *chain;
    unsigned length;
    gnutls_x509_privkey_t key;
};

static void free_parts(struct parts *parts)
{
    for (unsigned i = 0; i < parts->length; i++)
        gnutls_x509_crt_deinit(parts->chain[i]);
    gnutls_free(parts->chain);
    gnutls_x509_privkey_deinit(parts->key);
}

/* 0 or an error of GnuTLS, whose getters leave dangling pointers when they fail. */
static int copy_parts(const struct pair *pair, struct parts *out)
{
    struct parts parts = {0};
    int status = gnutls_certificate_get_x509_crt(pair->credentials, 0, &parts.chain, &parts.length);
    if (status < 0)
        return status;
    status = gnutls_certificate_get_x509_key(pair->credentials, 0, &parts.key);
    if (status < 0) {
        parts.key = NULL;
        free_parts(&parts);
        return status;
    }
    *out = parts;
    return 0;
}

/* Takes over parts->key if it can. After an error there is nothing else to free. */
static int import_parts(struct parts *parts, gnutls_pcert_st **chain, gnutls_privkey_t *key)
{
    int status = gnutls_privkey_init(key);
    if (status < 0)
        return status;
    status = gnutls_privkey_import_x509(*key, parts->key, GNUTLS_PRIVKEY_IMPORT_AUTO_RELEASE);
    if (status == 0) {
        unsigned length = parts->length;
        parts->key = NULL;
        *chain = gnutls_malloc(length * sizeof(**chain));
        status = *chain ? gnutls_pcert_import_x509_list(*chain, parts->chain, &length, 0)
                        : GNUTLS_E_MEMORY_ERROR;
        if (status < 0)
            gnutls_free(*chain);
    }
    if (status < 0)
        gnutls_privkey_deinit(*key);
    return status;
}

int certificate_retrieve(gnutls_session_t session, const struct gnutls_cert_retr_st *info,
                         gnutls_pcert_st **chain, unsigned *length, gnutls_ocsp_data_st **ocsp,
                         unsigned *ocsp_length, gnutls_privkey_t *key, unsigned *flags)
{
    (void)session;
    (void)info;
    struct parts parts;
    pthread_mutex_lock(&lock);
    int status = copy_parts(&current, &parts);
    pthread_mutex_unlock(&lock);
    if (status < 0)
        return -1;
    status = import_parts(&parts, chain, key);
    *length = parts.length;
    *ocsp = NULL;
    *ocsp_length = 0;
    *flags = GNUTLS_CERT_RETR_DEINIT_ALL;
    free_parts(&parts);
    return status < 0 ? -1 : 0;
}

/* ---- Loading ---- */

static const char *format_date(time_t when, char out[DATE_BYTES])
{
    struct tm tm;
    if (!gmtime_r(&when, &tm) || !strftime(out, DATE_BYTES, "%Y-%m-%dT%H:%M:%SZ", &tm))
        return "an unknown date";
    return out;
}

/* GnuTLS also checks that the key is the certificate's. 0 or its error. */
static int parse(struct pair *pair, const struct array *chain, const struct array *key)
{
    const gnutls_datum_t chain_pem = {(unsigned char *)chain->data, (unsigned)chain->bytes};
    const gnutls_datum_t key_pem = {(unsigned char *)key->data, (unsigned)key->bytes};
    struct parts parts;
    int status = gnutls_certificate_allocate_credentials(&pair->credentials);
    if (status < 0)
        return status;
    status = gnutls_certificate_set_x509_key_mem(pair->credentials, &chain_pem, &key_pem,
                                                 GNUTLS_X509_FMT_PEM);
    if (status >= 0)
        status = copy_parts(pair, &parts);
    if (status < 0) {
        gnutls_certificate_free_credentials(pair->credentials);
        return status;
    }
    gnutls_x509_crt_t own = parts.chain[0], issuer = parts.length > 1 ? parts.chain[1] : own;
    pair->issuer_expires_first =
        gnutls_x509_crt_get_expiration_time(issuer) < gnutls_x509_crt_get_expiration_time(own);
    pair->valid_from = gnutls_x509_crt_get_activation_time(own);
    pair->start = gnutls_x509_crt_get_activation_time(pair->issuer_expires_first ? issuer : own);
    pair->expiry = gnutls_x509_crt_get_expiration_time(pair->issuer_expires_first ? issuer : own);
    free_parts(&parts);
    return 0;
}

static const char *expiry_note(const struct pair *pair)
{
    return pair->issuer_expires_first ? " (its issuer's expiry)" : "";
}

static bool is_valid(const struct pair *pair, time_t now)
{
    return pair->credentials && pair->valid_from <= now + CLOCK_SKEW_S && now <= pair->expiry;
}

bool certificate_install(const char *path, const struct array *chain, const struct array *key)
{
    char start[DATE_BYTES], expiry[DATE_BYTES];
    struct pair next, previous = current;
    int status = parse(&next, chain, key);
    if (status < 0) {
        report_error("cannot use the certificate %s (%s): check -tls-cert and -tls-key", path,
                     gnutls_strerror(status));
        return false;
    }
    time_t now = time(NULL);
    if (is_valid(&previous, now) && !is_valid(&next, now)) {
        report_error("cannot use the certificate %s: it is valid only from %s to %s%s", path,
                     format_date(next.valid_from, start), format_date(next.expiry, expiry),
                     expiry_note(&next));
        gnutls_certificate_free_credentials(next.credentials);
        return false;
    }
    pthread_mutex_lock(&lock);
    current = next;
    pthread_mutex_unlock(&lock);
    if (previous.credentials)
        gnutls_certificate_free_credentials(previous.credentials);
    current_path = path;
    outdated = false;
    reported_age = AGE_FRESH;
    report_info("certificate loaded from %s: valid from %s to %s%s", path,
                format_date(next.valid_from, start), format_date(next.expiry, expiry),
                expiry_note(&next));
    certificate_check_expiry();
    return true;
}

void certificate_mark_outdated(void)
{
    outdated = true;
}

bool certificate_is_outdated(void)
{
    return outdated;
}

/* ---- Expiry ---- */

/* A short-lived certificate is not late until its last quarter. The alert has the same rule. */
static enum age age_at(time_t now)
{
    time_t left = current.expiry - now;
    if (left < 0)
        return AGE_EXPIRED;
    return left < WARNING_S && left < (current.expiry - current.start) / 4 ? AGE_EXPIRING
                                                                           : AGE_FRESH;
}

void certificate_check_expiry(void)
{
    char date[DATE_BYTES];
    time_t now = time(NULL);
    enum age age = current.credentials ? age_at(now) : AGE_FRESH;
    if (age == reported_age && now - reported_at < DAY_S)
        return;
    reported_age = age;
    reported_at = now;
    if (age == AGE_EXPIRED)
        report_error("the certificate from %s expired at %s%s: renew it, and reload (SIGHUP)",
                     current_path, format_date(current.expiry, date), expiry_note(&current));
    else if (age == AGE_EXPIRING)
        report_warn("the certificate from %s expires at %s%s: renew it, and reload (SIGHUP)",
                    current_path, format_date(current.expiry, date), expiry_note(&current));
}

static void append_date(struct array *text, const char *what, const char *help, time_t when)
{
    char name[64];
    snprintf(name, sizeof(name), "raftfs_http_certificate_%s_timestamp_seconds", what);
    text_append(text, "# HELP %s %s\n# TYPE %s gauge\n%s %lld\n", name, help, name, name,
                (long long)when);
}

void certificate_append_metrics(struct array *text)
{
    pthread_mutex_lock(&lock);
    struct pair pair = current;
    pthread_mutex_unlock(&lock);
    if (!pair.credentials)
        return;
    append_date(text, "start", "When the served TLS certificate became valid.", pair.start);
    append_date(text, "expiry", "When the served TLS certificate expires.", pair.expiry);
}
