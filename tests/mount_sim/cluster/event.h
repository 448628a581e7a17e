/* SPDX-License-Identifier: MIT */
/*
 * event.h - named events, at which faults and programs are aimed.
 *
 * An event is a short sentence: a subject, a verb and perhaps an object, each one word. Any part
 * may raise any. The cluster raises these, with a node such as n1 as the subject:
 *
 *     proposes OP      its command is about to leave for the log, also when it is sent again
 *     commits OP       its command has entered the log
 *     applies OP       it is about to apply a command of any node
 *     asks index       it asks for a read index
 *     leads            it has been elected
 *     loses leader     it has noticed that it has none; `finds leader` follows
 *     installs         it begins to install a snapshot; `installed` follows
 *     recovers         a fault of this node has ended
 *
 * OP is a word of command_name() (log.h). For RECALL, REVOKE, LAPSE and
 * END_LEASE, the node that they are aimed at also raises `suffers OP` when they enter the log.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_EVENT_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_EVENT_H

#include <stdint.h>

enum { EVENT_WORD_BYTES = 24 };

/* The count-th event that matches, from 1. An empty word matches any. */
struct trigger {
    char subject[EVENT_WORD_BYTES]; /* n1, p3 */
    char verb[EVENT_WORD_BYTES];
    char object[EVENT_WORD_BYTES];
    unsigned count; /* 0: at once, without an event */
};

/* It happens on `node`. A NULL subject is that node; the object may be NULL. It never waits. */
void event_raise(int node, const char *subject, const char *verb, const char *object);

/* Counts from now on, and calls `fire` once, within event_raise(). It must not wait. */
void event_watch(const struct trigger *trigger, void (*fire)(void *ctx, int node), void *ctx);

/* Whether a trigger that has not fired names this verb. */
bool event_is_awaited(const char *verb);

/* Counts from now on, and waits for it. False: `until_us` has come first. */
bool event_await(const struct trigger *trigger, uint64_t until_us);

#endif
