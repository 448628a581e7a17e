/* SPDX-License-Identifier: MIT */
/*
 * parameters.h - the query parameters that Consul's endpoints share.
 *
 * Each function that returns a reply gives a refusal, or status 0. Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_PARAMETERS_H
#define RAFTFS_HTTP_CONSUL_PARAMETERS_H

#include "http/request.h"

/* Once, before any request. The name needs no escapes, and outlives the program's threads. */
void parameters_set_datacenter(const char *name);
const char *parameters_datacenter(void);

struct parameters {
    bool stale;
    bool pretty;
    uint64_t index; /* 0: the query does not block */
    uint64_t wait_ms;
};

struct reply parameters_parse(const struct request *request, struct parameters *parameters);

bool parameters_has(const struct request *request, const char *name);

/* Each leaves its output alone if the parameter is absent. */
struct reply parameters_get_text(const struct request *request, const char *name,
                                 char text[KEY_BYTES]);
struct reply parameters_get_number(const struct request *request, const char *name,
                                   uint64_t *number);

/* Decimal digits only. False: *number is unchanged. */
bool parameters_parse_number(const char *text, size_t bytes, uint64_t *number);

/* As Go's time.ParseDuration, such as 1m2.5s or 300us, but never negative. */
bool parameters_parse_duration(const char *text, uint64_t *ns);

/* The headers of a read. */
struct reply_consul parameters_headers(bool stale, uint64_t index);

#endif
