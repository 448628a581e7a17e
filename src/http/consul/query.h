/* SPDX-License-Identifier: MIT */
/*
 * query.h - a GET of /v1/kv/, read once, and its X-Consul-Index.
 *
 * All indexes are on the scale of revisions, 1000 * log index + a line of a transaction:
 *
 *     a key           its revision, since clients pass it to ?cas
 *     an absent key   the log index of the read, with line 999, which no revision has
 *     a prefix        its highest revision, or its last change in the feed (feed.h) if that is
 * later
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_QUERY_H
#define RAFTFS_HTTP_CONSUL_QUERY_H

#include "http/consul/feed.h"

enum { QUERY_LINES = 1000, QUERY_ABSENT_LINE = QUERY_LINES - 1 };

enum query_form { QUERY_ENTRIES, QUERY_RAW, QUERY_KEYS };

struct query {
    struct scope scope;
    enum query_form form;
    bool stale;
    bool pretty;
    size_t prefix_bytes; /* as the client gave it; the scope may be narrower */
    char separator[KEY_BYTES];
};

struct answer {
    struct reply reply;      /* 200 or 404, with the index; or a refusal, without */
    struct feed_marks marks; /* from before the read */
};

/* Unless `woken` by the feed, the read of a prefix first brings the feed up to date. */
struct answer query_read(const struct query *query, bool woken);

/* Whether both have the same answers. */
bool query_equals(const struct query *a, const struct query *b);

#endif
