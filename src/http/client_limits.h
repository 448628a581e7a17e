/* SPDX-License-Identifier: MIT */
/* client_limits.h - what raftfs-http grants a client. docs/reference/http.md states each.
 */
#ifndef RAFTFS_HTTP_CLIENT_LIMITS_H
#define RAFTFS_HTTP_CLIENT_LIMITS_H

#include "formats/deadlines.h"

enum {
    LIMIT_CONNECTIONS = 4096,  /* fewer if RLIMIT_NOFILE is low (server.c) */
    LIMIT_TRANSFER_MS = 10000, /* to send a request, and again to receive its reply */
    LIMIT_HEADER_BYTES = 32 * 1024,
    LIMIT_BODY_BYTES = 1024 * 1024,
    LIMIT_SMALL_BYTES = 64 * 1024,         /* a body or reply that the next limit never refuses */
    LIMIT_HELD_BYTES = 512 * 1024 * 1024,  /* all bodies and replies in transit */
    LIMIT_READS = 16,                      /* on the mount at once, in each such lane (mount.h) */
    LIMIT_WRITES = 64,                     /* likewise; concurrent ones share an fsync */
    LIMIT_RENEWALS = 16,                   /* likewise */
    LIMIT_STATUS_MS = 2000,                /* for the mount to answer about itself */
    LIMIT_KEYS_MS = HTTP_KEYS_MS,          /* about keys */
    LIMIT_VALUE_BYTES = 1024 * 1024,       /* the most that a reader sees as one version */
    LIMIT_ENTRIES = 5000,                  /* of a listing */
    LIMIT_LEVEL_BYTES = 256 * 1024 * 1024, /* the keys of ?keys&separator=/ */
    LIMIT_CHANGES = 500,                   /* in one reply */
    LIMIT_VOLUMES = 500,                   /* likewise */
    LIMIT_SESSIONS = 1000,                 /* of the tokens with one prefix */
    LIMIT_ALL_SESSIONS = 10000,            /* in one directory */
    LIMIT_SESSION_BYTES = 4096,            /* the body that creates one */

    /* These are Consul's. */
    LIMIT_PUT_BYTES = 512 * 1024,
    LIMIT_OPERATIONS = 128,
    LIMIT_WAIT_MS = 10 * 60 * 1000,
};

#endif
