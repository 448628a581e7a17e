/* SPDX-License-Identifier: MIT */
/*
 * request.h - a request as its handler sees it, and the handlers.
 *
 * A handler runs on its connection's thread, and may wait there. routes.c has checked the method
 * and the token before.
 */
#ifndef RAFTFS_HTTP_REQUEST_H
#define RAFTFS_HTTP_REQUEST_H

#include "base/array.h"
#include "http/reply.h"
#include "http/tokens.h"

struct MHD_Connection;

struct request {
    struct MHD_Connection *connection;
    const char *method;
    const char *path;   /* still percent-encoded */
    const char *rest;   /* the part of it after the route's */
    struct array body;  /* on routes that take one; borrowed */
    int socket;         /* only to see whether the client has left */
    struct grant grant; /* on routes that need a token */
};

/* The value of a query parameter, still percent-encoded; "" if it has none, NULL if absent. */
const char *request_parameter(const struct request *request, const char *name);

/* NULL if absent. */
const char *request_header(const struct request *request, const char *name);

static inline bool request_only_reads(const struct request *request)
{
    return strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0;
}

typedef struct reply handler_fn(const struct request *request);

handler_fn serve_health, serve_metrics;                                      /* probes.c */
handler_fn serve_status;                                                     /* monitor.c */
handler_fn serve_keys;                                                       /* browse.c */
handler_fn serve_changes;                                                    /* changes.c */
handler_fn serve_volumes;                                                    /* volumes.c */
handler_fn serve_kv;                                                         /* consul/kv.c */
handler_fn serve_txn;                                                        /* consul/txn.c */
handler_fn serve_session_create, serve_session_destroy, serve_session_renew; /* session_api.c */
handler_fn serve_session_info, serve_session_list, serve_session_node;
handler_fn serve_leader, serve_peers, serve_agent, serve_unknown; /* consul/status.c */

/* changes.c: has the daemon keep events, for a page that is opened later. After monitor_start(). */
void changes_record(void);

/* routes.c: whether the body is worth keeping, since the route takes one and the token is valid. */
bool request_needs_body(struct request *request);

/* routes.c: chooses the handler and runs it. */
struct reply request_route(struct request *request);

#endif
