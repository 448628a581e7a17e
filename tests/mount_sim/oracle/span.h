/* SPDX-License-Identifier: MIT */
/*
 * span.h - a span of time, and the two ways to ask about it.
 *
 * A call takes effect at an unknown instant between its beginning and its end. So the history says
 * whether something was *possibly* so, at some instant of a span, or *certainly* so, throughout it.
 * A promise is demanded only where its condition is certain, and an error is excused wherever its
 * cause is possible.
 */
#ifndef RAFTFS_MOUNT_SIM_SPAN_H
#define RAFTFS_MOUNT_SIM_SPAN_H

#include "machine/clock.h"
#include "schedule/history.h"

enum certainty { POSSIBLY, CERTAINLY };

/* Both ends belong to it. */
struct span {
    uint64_t from_us, until_us;
};

static inline struct span span_at(uint64_t us)
{
    return (struct span){us, us};
}

static inline struct span span_of(const struct call *call)
{
    return (struct span){call->begin.us, call->end.us};
}

static inline bool span_overlaps(struct span a, struct span b)
{
    return a.from_us <= b.until_us && b.from_us <= a.until_us;
}

/* Whether what lasts for `outer` lasts throughout `inner`, whatever came first within a
 * microsecond. */
static inline bool span_covers(struct span outer, struct span inner)
{
    return outer.from_us <= inner.from_us && inner.until_us < outer.until_us;
}

/* The time that much later or earlier. NEVER stays. */
static inline uint64_t us_after(uint64_t us, uint64_t delay_us)
{
    return us > NEVER - delay_us ? NEVER : us + delay_us;
}

static inline uint64_t us_before(uint64_t us, uint64_t delay_us)
{
    return us == NEVER ? NEVER : us > delay_us ? us - delay_us : 0;
}

#endif
