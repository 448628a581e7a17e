/* SPDX-License-Identifier: MIT */
/*
 * output.h - JSON as Consul writes it, appended to an array.
 *
 * Jansson cannot: its integers are signed, and Flags has 64 bits. Pure; any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_OUTPUT_H
#define RAFTFS_HTTP_CONSUL_OUTPUT_H

#include "base/text.h" /* text_append() is for syntax and numbers, never a user's text */
#include "http/consul/readout.h"

/* A comma, unless a list has just begun. */
void output_next(struct array *out);

/* A byte that is not UTF-8 becomes U+FFFD. */
void output_string(struct array *out, const char *text, size_t bytes);

void output_entry(struct array *out, const struct item *item);

/* Takes over the array. */
struct reply output_reply(unsigned status, struct array *out, bool pretty);

#endif
