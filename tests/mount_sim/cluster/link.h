/* SPDX-License-Identifier: MIT */
/*
 * link.h - the messages between drivers, and the links that carry them.
 *
 * There is a link from each node to each, which keeps its messages in order. That from a leader to
 * itself stands for a round trip to a quorum. A link that a fault blocks keeps its messages, unless
 * it is cut. Each node also has a queue of notices, which nothing blocks.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_LINK_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_LINK_H

#include "base/buf.h"
#include "base/list.h"
#include "raft/raft.h"

enum message_kind {
    MESSAGE_FORWARD,      /* `count` commands from seq `number` on */
    MESSAGE_REFUSED,      /* those; `index` is an enum raft_net_forward_status */
    MESSAGE_REPLICATED,   /* a quorum has the entries of term `number` up to `index` */
    MESSAGE_COMMITTED,    /* up to `index` */
    MESSAGE_ASK_INDEX,    /* `number` is the token, as in the next two */
    MESSAGE_CONFIRMED,    /* a quorum has answered since node `index` asked */
    MESSAGE_INDEX,        /* 0: refused */
    MESSAGE_NOTE,         /* raft_net_note() */
    MESSAGE_DISCLAIM,     /* raft_net_disclaim() */
    MESSAGE_ASK_SNAPSHOT, /* it needs one */
    MESSAGE_SNAPSHOT,     /* of `index`; the payload is its path */

    /* Notices. */
    MESSAGE_LEADER,       /* `index` is its ID, or 0; `number` is the term */
    MESSAGE_PEER_CHANGED, /* the connection to `from` has broken, or is new */
};

struct message {
    struct list_link link;
    enum message_kind kind;
    int from;
    uint64_t sent_us, due_us;
    uint64_t number, index;
    uint32_t count;
    struct buf **payloads; /* `count` of them; or NULL */
};

/* Empties all links. */
void links_init(void);

/* After random_begin(). */
void links_choose_speed(void);

/* The most that one message takes. */
uint64_t links_longest_us(void);

/* It takes the payloads' references, and their array. A node without a driver loses it. */
void link_send(int from, int to, struct message message);

void link_notify(int to, struct message notice);

/* When the node can receive its next message; or NEVER. */
uint64_t links_due_us(int node);

/* Whether a command is on its way to the log. */
bool links_carry_command(void);

/* A message that is due, or NULL. */
struct message *link_receive(int node);
void message_free(struct message *message);

/* Loses what is on its way to the node, and with `both_ways` what it has sent. */
void links_drop(int node, bool both_ways);

/* Tells the node and its peers that their connections have changed. */
void links_note_change(int node);

/*
 * The node's forwarded commands, on their way or sent until links_reconnect(), stay in its old
 * connections. links_release() lets them go on, behind all that was sent since.
 */
void links_hold(int node);
void links_reconnect(int node);
void links_release(int node);

#endif
