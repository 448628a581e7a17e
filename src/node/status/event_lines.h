/* SPDX-License-Identifier: MIT */
/*
 * event_lines.h - the lines of .raft/events on a member (fuse/special/event_line.h).
 *
 * A command's changes and a new configuration have the index of their log entry, so these lines are
 * the same on every node. Elections and snapshots are local events, with the index that this node
 * had applied at the time.
 *
 * No line is formatted until a reader has asked for events.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_EVENT_LINES_H
#define RAFTFS_NODE_EVENT_LINES_H

#include "store/store.h"

struct node;

/* All zero at first. */
struct event_lines {
    uint64_t applied_index;
    uint64_t snapshot_index; /* of the newest one that was reported */
};

/* Takes ownership of a command's events. */
void event_lines_command(struct node *node, struct store_event *events);

/* The adopted configuration is in force from this entry on. */
void event_lines_members(struct node *node, uint64_t index);

void event_lines_leader(struct node *node, const char *name);

/* Reports the node's newest snapshot, unless it was reported before. */
void event_lines_snapshot(struct node *node, uint64_t snapshot_index);

/* The member's name, else `client` (store_event.client), else "-". History uses it too. */
const char *event_lines_author(const struct node *node, uint64_t incarnation, const char *client);

/* Before the loop runs: a local event must not be dated before those of an inherited ring. */
void event_lines_start(struct node *n);

#endif
