/* SPDX-License-Identifier: MIT */
#include "daemon/contact.h"

#include <assert.h>

#include "base/number.h"
#include "base/timeout_cap.h"

enum { AWAY_US = CONTACT_AWAY_MS * 1000, GRACE_US = CONTACT_GRACE_MS * 1000 };

uint64_t contact_clock(const struct contact *c, uint64_t now_us)
{
    return min_of(now_us, c->polled_us + AWAY_US) - c->missed_us;
}

/* When the last pause ended, which the loop may not have polled for yet. */
static uint64_t back_at(const struct contact *c, uint64_t now_us)
{
    return now_us > c->polled_us + AWAY_US ? contact_clock(c, now_us) : c->back_at;
}

static bool has_passed(const struct contact *c, uint64_t since, uint64_t span_us, uint64_t now_us)
{
    const uint64_t due = since + span_us;
    const uint64_t heard = back_at(c, now_us) + min_of(span_us, GRACE_US);
    return contact_clock(c, now_us) >= max_of(due, min_of(heard, due + GRACE_US));
}

void contact_init(struct contact *c, uint64_t timeout_us, uint64_t now_us)
{
    *c = (struct contact){.timeout_us = timeout_us,
                          .no_leader_since_us = now_us,
                          .polled_us = now_us,
                          .no_leader_at = now_us,
                          .progress_at = now_us};
}

void contact_inherit(struct contact *c, uint64_t heard_us, bool gap_counts, uint64_t now_us)
{
    const uint64_t now = contact_clock(c, now_us);
    assert(c->missed_us == 0);
    c->no_leader_since_us = heard_us;
    c->no_leader_at = gap_counts ? max_of(heard_us, excess_of(now, c->timeout_us)) : now;
}

void contact_poll(struct contact *c, uint64_t now_us)
{
    c->back_at = back_at(c, now_us);
    c->missed_us = now_us - contact_clock(c, now_us);
    c->polled_us = now_us;
}

bool contact_is_lost(const struct contact *c)
{
    return c->stalled || c->no_leader_since_us != 0;
}

bool contact_waited(const struct contact *c, uint64_t asked_at, uint64_t now_us)
{
    return has_passed(c, asked_at, c->timeout_us, now_us);
}

bool contact_waited_capped(const struct contact *c, uint64_t asked_at, uint64_t now_us)
{
    return has_passed(c, asked_at, min_of(c->timeout_us, TIMEOUT_CAP_MS * 1000ull), now_us);
}

void contact_progress(struct contact *c, uint64_t now_us)
{
    c->progress_at = contact_clock(c, now_us);
    c->stalled = false;
}

void contact_leader(struct contact *c, bool known, uint64_t now_us)
{
    if (known) {
        c->no_leader_since_us = 0;
        contact_progress(c, now_us);
    } else if (c->no_leader_since_us == 0) {
        c->no_leader_since_us = now_us;
        c->no_leader_at = contact_clock(c, now_us);
    }
}

void contact_watch(struct contact *c, uint64_t asked_at, uint64_t now_us)
{
    if (contact_waited(c, max_of(asked_at, c->progress_at), now_us))
        c->stalled = true;
}

bool contact_expired(const struct contact *c, uint64_t asked_at, uint64_t now_us)
{
    return contact_refuses(c, now_us) || contact_waited(c, asked_at + c->timeout_us, now_us);
}

bool contact_lacks_leader(const struct contact *c, uint64_t now_us)
{
    return c->no_leader_since_us != 0 && contact_waited(c, c->no_leader_at, now_us);
}

bool contact_refuses(const struct contact *c, uint64_t now_us)
{
    return c->stalled || contact_lacks_leader(c, now_us);
}

bool contact_refuses_capped(const struct contact *c, uint64_t now_us)
{
    return c->stalled ||
           (c->no_leader_since_us != 0 && contact_waited_capped(c, c->no_leader_at, now_us));
}
