/* SPDX-License-Identifier: MIT */
/* The event ring: what it holds, what it evicts, and how a reader learns of that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fuse/special/event_ring.h"

enum { CAPACITY_BYTES = 4096, ROUNDS = 20000 };

static void add(struct event_ring *ring, uint64_t index, uint32_t line_bytes)
{
    struct event *event = event_new(index, 1, line_bytes);
    event->dirs[0] = index;
    memset(event_line(event), (int)('a' + index % 26), line_bytes);
    event_ring_add(ring, event);
}

static void the_ring_grows_and_returns_every_event(void **state)
{
    (void)state;
    struct event_ring ring;
    event_ring_init(&ring, 1 << 20);
    for (uint64_t index = 1; index <= 1000; index++)
        add(&ring, index, 10);
    assert_int_equal(ring.next - ring.first, 1000);
    for (uint64_t index = 1; index <= 1000; index++) {
        struct event *event = event_ring_at(&ring, event_ring_find(&ring, index));
        assert_int_equal(event->index, index);
        assert_int_equal(event->dirs[0], index);
        assert_int_equal(event_line(event)[9], 'a' + index % 26);
    }
    assert_null(event_ring_at(&ring, event_ring_find(&ring, 1001)));
    event_ring_close(&ring);
}

static void events_of_one_index_are_evicted_together(void **state)
{
    (void)state;
    struct event_ring ring;
    event_ring_init(&ring, CAPACITY_BYTES);
    add(&ring, 1, 10);
    add(&ring, 2, 1884);
    add(&ring, 2, 10);
    add(&ring, 3, 10);
    add(&ring, 4, 1884);
    assert_int_equal(ring.from, 0);
    add(&ring, 5, 100);
    assert_int_equal(event_ring_at(&ring, ring.first)->index, 2);
    assert_int_equal(ring.from, 2);
    add(&ring, 6, 100);
    assert_int_equal(event_ring_at(&ring, ring.first)->index, 3);
    assert_int_equal(ring.from, 3);
    event_ring_close(&ring);
}

static void a_gap_invalidates_every_position(void **state)
{
    (void)state;
    struct event_ring ring;
    event_ring_init(&ring, CAPACITY_BYTES);
    add(&ring, 1, 10);
    uint64_t place = ring.next; /* of a reader that has read all */
    event_ring_miss(&ring, 9);
    assert_true(place < ring.first);
    assert_int_equal(ring.from, 9);
    place = ring.next;
    event_ring_miss(&ring, 9); /* that is known */
    assert_int_equal(ring.next, place);
    add(&ring, 9, 10);
    assert_int_equal(event_ring_at(&ring, place)->index, 9);
    event_ring_close(&ring);
}

/* For any input it stays within its size limit, and has all events from ring.from on. */
static void any_events(void **state)
{
    (void)state;
    struct event_ring ring;
    unsigned short seed[3] = {1, 2, 3};
    uint64_t index = 1, counts[ROUNDS + 2] = {0};
    event_ring_init(&ring, CAPACITY_BYTES);
    for (int i = 0; i < ROUNDS; i++) {
        index += i % 3 == 0; /* one has less than fits */
        counts[index]++;
        add(&ring, index, (uint32_t)(nrand48(seed) % 300));
        assert_true(ring.bytes <= CAPACITY_BYTES);
        uint64_t place = event_ring_find(&ring, ring.from), expected = 0;
        for (uint64_t k = ring.from; k <= index; k++)
            expected += counts[k];
        if (ring.from <= index)
            assert_int_equal(ring.next - place, expected);
        assert_int_equal(place, ring.first);
    }
    event_ring_close(&ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_ring_grows_and_returns_every_event),
        cmocka_unit_test(events_of_one_index_are_evicted_together),
        cmocka_unit_test(a_gap_invalidates_every_position),
        cmocka_unit_test(any_events),
    };
    return cmocka_run_group_tests_name("event_ring", tests, NULL, NULL);
}
