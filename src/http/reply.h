/* SPDX-License-Identifier: MIT */
/* reply.h - an HTTP status with its body, as a value. A reply owns its body. Any thread. */
#ifndef RAFTFS_HTTP_REPLY_H
#define RAFTFS_HTTP_REPLY_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

/* The X-Consul-* headers of a read. */
struct reply_consul {
    bool present;
    bool known_leader;
    uint64_t last_contact_ms;
    uint64_t index; /* 0: no such header */
};

/* Status 0 is "no reply yet": functions that may refuse a request return it if they do not. */
struct reply {
    unsigned status;
    const char *type;  /* a literal; NULL if there is no content */
    const char *allow; /* a literal, for status 405 */
    struct reply_consul consul;
    char *body; /* followed by a NUL */
    size_t bytes;
};

struct reply reply_copy(const char *type, const void *body, size_t bytes);

struct reply reply_clone(const struct reply *reply);

/* Status 200. Takes over the reference. */
struct reply reply_json(json_t *value);

/* One line of plain text, escaped like a key. Every error has this form. */
struct reply reply_line(unsigned status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void reply_free(struct reply *reply);

/* Any C string as a JSON string, escaped like a key. */
json_t *reply_string(const char *text);

#endif
