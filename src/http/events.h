/* SPDX-License-Identifier: MIT */
/*
 * events.h - reads the changes of paths from .raft/events@INDEX, without waiting for more.
 *
 * Thread: one that may block on the mount; one at a time for each reader.
 */
#ifndef RAFTFS_HTTP_EVENTS_H
#define RAFTFS_HTTP_EVENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/array.h"

struct events {
    int fd; /* may be polled */
    struct array text;
    size_t taken;
};

/* The strings last until the next call. */
struct event {
    uint64_t index;
    const char *path; /* a key (key.h). NULL: events before this index were missed */
    bool directory;
    const char *kind;
    const char *node;
};

/* 0 or -errno. */
int events_open(struct events *events, int root, uint64_t from);
void events_close(struct events *events);

/* 0; -EAGAIN: there are no more for now; or another -errno. */
int events_next(struct events *events, struct event *event);

#endif
