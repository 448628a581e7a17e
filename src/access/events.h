/* SPDX-License-Identifier: MIT */
/*
 * events.h - reads the changes of paths from .raft/events, without waiting for more.
 *
 * Thread: one that may block on the mount; one at a time for each reader.
 */
#ifndef RAFTFS_ACCESS_EVENTS_H
#define RAFTFS_ACCESS_EVENTS_H

#include <stdint.h>

#include "base/array.h"

struct events {
    int fd; /* may be polled */
    struct array text;
    size_t taken;
    bool is_timed;
};

/* The strings last until the next call. */
struct event {
    uint64_t index;
    int64_t time_ns;  /* after events_open_timed(); else 0 */
    const char *path; /* a key; "" is the root. NULL: events before this index were missed */
    bool directory;
    const char *kind;
    const char *node;
};

/* Each returns 0 or -errno. `name` is ".raft/events" or ".raft/updates", from the present on. */
int events_open_file(struct events *events, int root, const char *name);
int events_open(struct events *events, int root, uint64_t from);
int events_open_timed(struct events *events, int root, uint64_t from);
void events_close(struct events *events);

/* 0; -EAGAIN: there are no more for now; or another -errno. */
int events_next(struct events *events, struct event *event);

#endif
