/* SPDX-License-Identifier: MIT */
/*
 * event_ring.h - a ring buffer of recent events, in which each reader has its own position.
 *
 * The ring has a size limit in bytes. A new event evicts the oldest ones, even if a reader has not
 * seen them, so a slow reader never delays a writer. That reader finds its position gone, and
 * learns from which index on the ring is complete.
 *
 * Events arrive in index order. Several may share an index, and are evicted together.
 *
 * Pure, except for allocation. Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_EVENT_RING_H
#define RAFTFS_FUSE_EVENT_RING_H

#include <stddef.h>
#include <stdint.h>

/* Which file leaves an event out (event_file.h). EVENT_LOST stands for those of its index. */
enum event_hidden { EVENT_SHOWN, EVENT_NOT_IN_EVENTS, EVENT_NOT_IN_UPDATES, EVENT_LOST };

/* One allocation, of event_bytes(). */
struct event {
    uint64_t index;
    int64_t time_ns;    /* of a change; else 0 */
    uint16_t hidden;    /* enum event_hidden */
    uint16_t dir_count; /* directories that a reader must be able to list */
    uint32_t line_bytes;
    uint64_t dirs[]; /* and then the line, with its newline */
};

struct event_ring {
    struct event **slots; /* by place modulo capacity, a power of two */
    uint32_t capacity;
    uint64_t first; /* the oldest one's place; places only grow, and 0 is gone from the start */
    uint64_t next;
    size_t bytes;
    size_t max_bytes;
    uint64_t from; /* all events from this index on are here, or are still to come */
};

/* A new event without its dirs and its line. */
struct event *event_new(uint64_t index, uint32_t dir_count, uint32_t line_bytes);

static inline char *event_line(struct event *event)
{
    return (char *)&event->dirs[event->dir_count];
}

/* A multiple of 8. */
static inline size_t event_bytes(const struct event *event)
{
    size_t bytes = sizeof(*event) + event->dir_count * sizeof(uint64_t) + event->line_bytes;
    return (bytes + 7) & ~(size_t)7;
}

void event_ring_init(struct event_ring *ring, size_t max_bytes);
void event_ring_close(struct event_ring *ring);

/* Takes ownership of the event. One that is older than ring->from is dropped. */
void event_ring_add(struct event_ring *ring, struct event *event);

/*
 * Events before this index were missed: readers that are not past it lose their place. Does nothing
 * if that is already known.
 */
void event_ring_miss(struct event_ring *ring, uint64_t from);

/* The place of the first event with this index or a higher one. */
uint64_t event_ring_find(const struct event_ring *ring, uint64_t index);

/* The event at a place from ring->first on; NULL: it is still to come. */
struct event *event_ring_at(const struct event_ring *ring, uint64_t place);

#endif
