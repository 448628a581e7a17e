/* SPDX-License-Identifier: MIT */
#include "daemon/contact.h"

#include "base/timeout_cap.h"

enum { AWAY_US = 4 * CONTACT_POLL_MS * 1000, LONG_TIMEOUT_US = 20 * 1000 * 1000 };

/* Each pause starts the count again, so under load a test would never outwait a long timeout. */
#ifdef RAFTFS_HOOKS
enum { LONG_AWAY_US = 20 * AWAY_US };
#else
enum { LONG_AWAY_US = AWAY_US };
#endif

/* When a silence that began at since_us starts to count: not while this process was paused. */
static uint64_t counted_from_us(const struct contact *c, uint64_t since_us, uint64_t now_us)
{
    const uint64_t away_us = c->timeout_us >= LONG_TIMEOUT_US ? LONG_AWAY_US : AWAY_US;
    uint64_t back_us = now_us > c->polled_us + away_us ? now_us : c->back_us;
    return since_us > back_us ? since_us : back_us;
}

void contact_init(struct contact *c, uint64_t timeout_us, uint64_t now_us)
{
    c->timeout_us = timeout_us;
    c->no_leader_since_us = now_us;
    c->progress_us = now_us;
    c->polled_us = now_us;
    c->back_us = 0;
    c->stalled = false;
}

void contact_poll(struct contact *c, uint64_t now_us)
{
    c->back_us = counted_from_us(c, 0, now_us);
    c->polled_us = now_us;
}

bool contact_is_lost(const struct contact *c)
{
    return c->stalled || c->no_leader_since_us != 0;
}

bool contact_waited(const struct contact *c, uint64_t asked_us, uint64_t now_us)
{
    return now_us >= counted_from_us(c, asked_us, now_us) + c->timeout_us;
}

bool contact_waited_capped(const struct contact *c, uint64_t asked_us, uint64_t now_us)
{
    return contact_waited(c, asked_us, now_us) ||
           now_us >= counted_from_us(c, asked_us, now_us) + TIMEOUT_CAP_MS * 1000ull;
}

void contact_progress(struct contact *c, uint64_t now_us)
{
    c->progress_us = now_us;
    c->stalled = false;
}

void contact_leader(struct contact *c, bool known, uint64_t now_us)
{
    if (known) {
        c->no_leader_since_us = 0;
        contact_progress(c, now_us);
    } else if (c->no_leader_since_us == 0) {
        c->no_leader_since_us = now_us;
    }
}

void contact_watch(struct contact *c, uint64_t asked_us, uint64_t now_us)
{
    uint64_t waits_since_us = asked_us > c->progress_us ? asked_us : c->progress_us;
    if (contact_waited(c, waits_since_us, now_us))
        c->stalled = true;
}

bool contact_expired(const struct contact *c, uint64_t asked_us, uint64_t now_us)
{
    return contact_refuses(c, now_us) || contact_waited(c, asked_us + c->timeout_us, now_us);
}

bool contact_refuses(const struct contact *c, uint64_t now_us)
{
    uint64_t since_us = c->no_leader_since_us;
    return c->stalled || (since_us != 0 && contact_waited(c, since_us, now_us));
}

bool contact_refuses_capped(const struct contact *c, uint64_t now_us)
{
    uint64_t since_us = c->no_leader_since_us;
    return c->stalled || (since_us != 0 && contact_waited_capped(c, since_us, now_us));
}
