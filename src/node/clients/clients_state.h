/* SPDX-License-Identifier: MIT */
/* clients_state.h - what clients.c and relay.c share: the node's side, and its news for the server.
 */
#ifndef RAFTFS_NODE_CLIENTS_CLIENTS_STATE_H
#define RAFTFS_NODE_CLIENTS_CLIENTS_STATE_H

#include "node/clients/server.h"
#include "node/node_state.h"

struct clients {
    struct node *node;
    struct server server;
    pthread_t thread;
    char address[RAFT_ADDRESS_BYTES];
    _Atomic(size_t) posted_bytes; /* of records in the server's inbox */

    /* The node's loop. */
    struct inbox_item ask;
    struct backend_barrier barrier;
    struct array cluster_message; /* the last one posted */
    uint32_t level;               /* in that message */
    struct map sessions;          /* relay.c's, */
    struct map credentials;       /* and the same by credential */
    uint64_t renewals_from;       /* random, so that an answer to an earlier run matches nothing */
};

enum news_kind {
    NEWS_CHANGE,
    NEWS_CREDENTIALS,
    NEWS_TREE,
    NEWS_CLUSTER,
    NEWS_BARRIER,
    NEWS_RESULT,
    NEWS_DECLINED,
    NEWS_RESEND,
    NEWS_RENEWED,
    NEWS_CHECKED,
    NEWS_STOP,
};

/* References and arrays in it pass over. */
struct news {
    struct inbox_item item;
    struct clients *clients;
    enum news_kind kind;
    uint64_t small_change_us; /* with a result: the last one of another session (load/bulk.h) */
    union {
        struct store_volume_change change;
        struct {
            uint64_t id;
            bool has_quorum;
            struct array message;
        } cluster;
        struct {
            int status;
            uint64_t index;
        } barrier;
        struct store_result result;
        struct {
            uint64_t session;
            uint32_t seq;
            bool full;
        } declined;
        uint64_t renewed_tick;
        struct client_check *check;
    };
};

/* Any thread. */
void clients_post(struct clients *c, struct news news);

void relay_open_sessions(struct clients *c);
void relay_close_sessions(struct clients *c);

#endif
