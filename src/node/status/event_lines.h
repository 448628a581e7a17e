/* SPDX-License-Identifier: MIT */
/*
 * event_lines.h - the lines of .raft/events.
 *
 *     INDEX KIND NODE [PATH]
 *
 * What a command has changed, and a new configuration, has the index of its log entry: these lines
 * are the same on every node. Elections and snapshots are told as this node has seen them, with the
 * index that it had applied by then. A path has no space, control character or backslash but as
 * \ooo, so that each line has as many words as it should and no name can look like a line of its
 * own. That of a directory ends in a slash.
 *
 * No line is made before somebody has asked for events (store_tell_events()).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_EVENT_LINES_H
#define RAFTFS_NODE_EVENT_LINES_H

#include "store/store.h"

struct node;

/* A command's events, which pass over. */
void event_lines_command(struct node *node, struct store_event *events);

/* node->config is in force from this entry on. */
void event_lines_members(struct node *node, uint64_t index);

void event_lines_leader(struct node *node, const char *name);

/* This is the node's newest snapshot; it may have been before. */
void event_lines_snapshot(struct node *node, uint64_t snapshot_index);

#endif
