/* SPDX-License-Identifier: MIT */
/*
 * certificate.h - the certificate chain and private key that HTTPS is served with.
 *
 * Each handshake gets a copy of the current pair, which GnuTLS frees with the session. So the pair
 * can be replaced at any time, and no connection notices.
 *
 * The dates are those of the server's own certificate, or its issuer's if that is in the chain and
 * expires first. The rest of a chain may be an expired cross-signature that no client needs.
 *
 * Thread: main, except where noted.
 */
#ifndef RAFTFS_HTTP_CERTIFICATE_H
#define RAFTFS_HTTP_CERTIFICATE_H

#include <gnutls/abstract.h>

#include "base/array.h"

/*
 * Serves this pair, in PEM, from now on. `path` is the chain's, for messages, and must stay valid.
 * False after a message: the pair is unusable, or it is not valid now and the current one is.
 */
bool certificate_install(const char *path, const struct array *chain, const struct array *key);

/* A reload has failed, and none has succeeded since. Any thread may ask. */
void certificate_mark_outdated(void);
bool certificate_is_outdated(void);

/* Logs that the certificate expires soon or has expired, at first and then daily. Call it often. */
void certificate_check_expiry(void);

/* Appends its dates in Prometheus's format; nothing without TLS. Any thread. */
void certificate_append_metrics(struct array *text);

/* For GnuTLS. Any thread. */
gnutls_certificate_retrieve_function3 certificate_retrieve;

#endif
