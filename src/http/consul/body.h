/* SPDX-License-Identifier: MIT */
/*
 * body.h - parses the JSON body of a request, in bounded memory.
 *
 * Jansson takes about 230 bytes for a `{}`, so the values are counted before it sees the text.
 * Its integers are signed: a number from 2^63 on becomes the negative one with the same bits, and
 * a negative number, which no field takes, is refused.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_BODY_H
#define RAFTFS_HTTP_CONSUL_BODY_H

#include "base/array.h"
#include "http/reply.h"

/* Returns a refusal or status 0; json_decref() follows either. A list is one of operations. */
struct reply body_parse(const struct array *body, json_t **value);

/* Status 400, with the place and the cause that Jansson gives. */
struct reply body_refuse(const char *what, const json_error_t *error);

#endif
