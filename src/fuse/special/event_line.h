/* SPDX-License-Identifier: MIT */
/*
 * event_line.h - makes the lines of .raft/events, for mount_event(), on members and clients alike.
 *
 *     INDEX KIND NODE [PATH]
 *
 * Spaces, control characters and backslashes in a path are escaped as \ooo, so that a name cannot
 * add words or forge a line. A directory's path ends in a slash. Any thread.
 */
#ifndef RAFTFS_FUSE_SPECIAL_EVENT_LINE_H
#define RAFTFS_FUSE_SPECIAL_EVENT_LINE_H

#include "fuse/special/event_ring.h"
#include "store/store.h"

/* What a command has done; `node` is the name of change->node. */
struct event *event_line_of_change(const struct store_event *change, const char *node);

/* Any other line: the index, then `text`. */
struct event *event_line_of_text(uint64_t index, const char *text);

#endif
