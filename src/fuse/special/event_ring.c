/* SPDX-License-Identifier: MIT */
#include "fuse/special/event_ring.h"

#include "base/debug_assert.h"
#include "base/grow.h"
#include "base/memory.h"

enum { FIRST_CAPACITY = 64 };

struct event *event_new(uint64_t index, uint32_t dir_count, uint32_t line_bytes)
{
    const struct event head = {
        .index = index, .dir_count = (uint16_t)dir_count, .line_bytes = line_bytes};
    struct event *event = memory_zalloc(event_bytes(&head));
    *event = head;
    return event;
}

void event_ring_init(struct event_ring *ring, size_t max_bytes)
{
    *ring = (struct event_ring){
        .max_bytes = max_bytes, .capacity = FIRST_CAPACITY, .first = 1, .next = 1};
    ring->slots = memory_zalloc(ring->capacity * sizeof(void *));
}

static struct event **slot(const struct event_ring *ring, uint64_t place)
{
    return &ring->slots[place & (ring->capacity - 1)];
}

static void drop_first(struct event_ring *ring)
{
    struct event *event = *slot(ring, ring->first++);
    count_down_by(ring->bytes, event_bytes(event));
    memory_free(event);
}

/* Also drops the other events with the last one's index. */
static void drop_before(struct event_ring *ring, uint64_t from)
{
    while (ring->first < ring->next && (*slot(ring, ring->first))->index < from)
        drop_first(ring);
    ring->from = from > ring->from ? from : ring->from;
}

void event_ring_close(struct event_ring *ring)
{
    drop_before(ring, UINT64_MAX);
    memory_free(ring->slots);
}

void event_ring_add(struct event_ring *ring, struct event *event)
{
    size_t bytes = event_bytes(event);
    if (event->hidden == EVENT_LOST)
        event_ring_miss(ring, event->index + 1);
    if (event->index < ring->from) {
        memory_free(event);
        return;
    }
    while (ring->first < ring->next && ring->bytes + bytes > ring->max_bytes)
        drop_before(ring, (*slot(ring, ring->first))->index + 1);
    if (ring->next - ring->first == ring->capacity)
        ring->slots = grow_ring(ring->slots, &ring->capacity, sizeof(void *));
    *slot(ring, ring->next++) = event;
    ring->bytes += bytes;
}

void event_ring_miss(struct event_ring *ring, uint64_t from)
{
    if (from <= ring->from)
        return;
    drop_before(ring, from);
    if (ring->first == ring->next)
        ring->first = ++ring->next; /* so that no reader's place is the next one */
}

uint64_t event_ring_find(const struct event_ring *ring, uint64_t index)
{
    uint64_t low = ring->first, high = ring->next;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if ((*slot(ring, middle))->index < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct event *event_ring_at(const struct event_ring *ring, uint64_t place)
{
    return place < ring->next ? *slot(ring, place) : NULL;
}
