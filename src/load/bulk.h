/* SPDX-License-Identifier: MIT */
/*
 * bulk.h - what a large command costs the small changes behind it, and a member that catches up.
 *
 * A large command occupies links, log and store of every member, and no rule measures that. So its
 * *time in flight* counts as work (admission.h), but only if a small change has entered the log
 * meanwhile. A writer that has the cluster to itself is never charged: its own small changes, such
 * as a rename, come between its large ones. Time that several large commands share counts once.
 * A flight may include an election, so the caller limits the debt.
 *
 * A small writer also waits without a trace in the log: its change entered just before the large
 * command and is applied with it, or it reads behind that command before its next change. So after
 * a flight with a small change, a small change shortly before a flight counts too, but only for
 * BULK_FOLLOWERS commands, since it may be the large writer's own.
 *
 * A member that catches up from a snapshot needs all entries since then, and the leader can keep
 * only so many (node/snapshot/compaction.h). While that room is short, the leader *throttles* the
 * cluster: every flight is charged, BULK_THROTTLE_FACTOR times over, and smaller commands count as
 * large.
 *
 * Pure. Each struct is one thread's.
 */
#ifndef RAFTFS_LOAD_BULK_H
#define RAFTFS_LOAD_BULK_H

#include <stdint.h>

enum {
    BULK_BYTES = 128 * 1024, /* a command of this size is large */
    BULK_THROTTLED_BYTES = 16 * 1024,
    BULK_THROTTLE_FACTOR = 4,
    BULK_FOLLOWERS = 8,
    BULK_IDLE_US = 10 * 1000 * 1000, /* a large command after such a break follows no other */
};

/* When small changes were last seen. All zero at first. */
struct small_changes {
    uint64_t last_us;
    uint64_t last_session;
    uint64_t other_us; /* of any session but that one */
};

static inline void small_changes_note(struct small_changes *s, uint64_t session, uint64_t now_us)
{
    if (session != s->last_session)
        s->other_us = s->last_us;
    s->last_session = session;
    s->last_us = now_us;
}

static inline uint64_t small_changes_of_others_us(const struct small_changes *s, uint64_t session)
{
    return session == s->last_session ? s->other_us : s->last_us;
}

/* What a large command competes with. */
struct bulk_contention {
    uint64_t small_us; /* when another sender's small change was last seen */
    bool is_throttled;
};

static inline bool bulk_is_large(struct bulk_contention contention, uint64_t bytes)
{
    return bytes >= (contention.is_throttled ? BULK_THROTTLED_BYTES : BULK_BYTES);
}

/* All zero at first. */
struct bulk_meter {
    uint64_t landed_us; /* the last large command */
    uint32_t followers; /* how many more may be charged without a small change during the flight */
};

static inline bool bulk_meter_is_contended(struct bulk_meter *meter, uint64_t sent_us,
                                           uint64_t small_us, uint64_t now_us)
{
    if (small_us >= sent_us) {
        meter->followers = BULK_FOLLOWERS;
        return true;
    }
    if (meter->followers == 0 || sent_us > meter->landed_us + BULK_IDLE_US) {
        meter->followers = 0;
        return false;
    }
    meter->followers--;
    return small_us >= meter->landed_us || sent_us - small_us <= now_us - sent_us;
}

/* A large command has its result. Returns its charge. */
static inline uint64_t bulk_meter_land(struct bulk_meter *meter, uint64_t sent_us,
                                       struct bulk_contention contention, uint64_t now_us)
{
    uint64_t flight_us = now_us - (sent_us > meter->landed_us ? sent_us : meter->landed_us);
    bool is_contended = bulk_meter_is_contended(meter, sent_us, contention.small_us, now_us);
    meter->landed_us = now_us;
    if (contention.is_throttled)
        return BULK_THROTTLE_FACTOR * flight_us;
    return is_contended ? flight_us : 0;
}

#endif
