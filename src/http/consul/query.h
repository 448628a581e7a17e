/* SPDX-License-Identifier: MIT */
/*
 * query.h - a GET of /v1/kv/, read once, and its X-Consul-Index.
 *
 * All indexes are on the scale of revisions, 1000 * log index + a line of a transaction:
 *
 *     a key           its ModifyIndex, since clients pass it to ?cas
 *     an absent key   the log index of the read, with line 999, which no revision has
 *     a prefix        its highest revision, or its last change (tracker.h) if that is later
 *
 * So a prefix's index names a log index at which it had exactly that content, on any node. For
 * that, the tracker catches up after the read.
 *
 * Reading a prefix can be expensive, so equal queries take turns. All that arrive during one read
 * form a *flight*, and share the next.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_QUERY_H
#define RAFTFS_HTTP_CONSUL_QUERY_H

#include "http/consul/tracker.h"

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
    struct reply reply;        /* 200 or 404, with the index; or a refusal, without */
    struct change_marks marks; /* at most log_index */
    uint64_t log_index;        /* the last entry that the read has seen */
};

struct answer query_read(const struct query *query);

struct answer query_clone(const struct answer *answer);

/* Whether both have the same answers. */
bool query_equals(const struct query *a, const struct query *b);

#endif
