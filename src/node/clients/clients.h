/* SPDX-License-Identifier: MIT */
/*
 * clients.h - a member's service for clients (-client-addr): the node's side of it.
 *
 * Clients are served by a thread with an event loop of its own (server.h), since a message to each
 * of a thousand sockets would hold up commits. Everything reaches it through its inbox, in order:
 *
 *     the applying thread --changes of volumes and credentials-->
 *     the node's loop     --the members and the leader---------->   the server
 *     the node's loop     <--"a barrier, please"-- --"passed"--->
 *     the node's loop     <--commands, heartbeats-- --results--->    (relay.c)
 *
 * The store reports a change before the node counts it as applied. So "passed" comes after all the
 * changes that the barrier covers. One barrier at a time serves all clients that have asked.
 *
 * Nothing here waits for the server. A node without -client-addr has none of this.
 */
#ifndef RAFTFS_NODE_CLIENTS_CLIENTS_H
#define RAFTFS_NODE_CLIENTS_CLIENTS_H

#include "raft/net/net.h"
#include "store/volumes.h"

struct clients;
struct node;
struct node_options;

/* ---- The main thread, in this order ---- */

/* Where clients reach a node with these options; empty if it serves none. */
void clients_advertised(const struct node_options *options, char out[RAFT_ADDRESS_BYTES]);

/* The node advertises another address to its peers, and so perhaps to clients. The loop. */
void clients_address_changed(struct clients *clients);

/* Listens, and sets node->clients; before the store is opened. 0, or a negative errno with why. */
int clients_open(struct node *node);

/* Just before the node's loop starts, and before it stops. */
void clients_start(struct clients *clients);
void clients_stop(struct clients *clients);

/* Once nothing is applied any more, and before the barriers are closed. */
void clients_close(struct clients *clients);

/* ---- The applying thread (store_options) ---- */

void clients_volume_changed(struct clients *clients, const struct store_volume_change *change);
void clients_credentials_changed(struct clients *clients);
void clients_tree_replaced(struct clients *clients);

/* ---- The node's loop ---- */

/* The members, their addresses or the leader may have changed. */
void clients_cluster_changed(struct clients *clients);

/* The store's feature level may have. Cheap. */
void clients_note_level(struct clients *clients);

/* A command was applied. */
void clients_note_result(struct clients *clients, const struct store_result *result);

/* As changes_forwarded() and changes_resend(). False: the command is not a client's. */
bool clients_forwarded(struct clients *clients, uint64_t seq, enum raft_net_forward_status status);
void clients_resend(struct clients *clients);

/* The leader has confirmed this token of lock_lease_expiry_renew(). */
void clients_renewed(struct clients *clients, uint64_t token);

struct clients_counts {
    uint64_t connected;
    uint64_t limit;
    uint64_t refused; /* connections, for a wrong key, bad input or a limit */
    uint64_t copies;  /* made */
};
struct clients_counts clients_counts(struct clients *clients);

/* Whether a credential overloads this member (load/admission.h). Any thread. */
bool clients_overloader(struct clients *clients, char name[STORE_CREDENTIAL_NAME_BYTES + 1]);

#endif
