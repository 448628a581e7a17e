/* SPDX-License-Identifier: MIT */
#include "node/snapshot/compaction.h"

#include "base/memory.h"
#include "base/number.h"
#include "base/stretch.h"
#include "disk/space.h"
#include "raft/driver/member_details.h"

enum {
    EVERY_US = 1000 * 1000,
    ANSWERS_US = 3 * 1000 * 1000,   /* heard within this time: it is there */
    RESTARTS_US = 60 * 1000 * 1000, /* heard within this time: it may come back soon */
    RESTARTS_SNAPSHOTS = 10,        /* that many times the kept entries are kept for it */
    MARK_BYTES = 1024 * 1024,       /* of log between two marks */
    MARKS = 64,                     /* what stays is at most about MARKS * MARK_BYTES */
    REPORT_BYTES = 4 * 1024 * 1024, /* of log between two reports: less than always stays */
    STANDSTILL_US = (RAFT_NET_REPORT_MS + 4000) * 1000, /* without a higher index in its reports */
};

/* What a member has reported. */
struct position {
    raft_id id;
    uint64_t index;    /* it has applied at least this; 0: not known yet */
    uint64_t moved_us; /* when that last changed, or was not behind this node's */
};

struct compaction {
    raft_id self;
    uint64_t kept_entries;
    uint64_t share_bytes; /* what the log may take before it waits for no member */
    uint64_t next_us;
    uint64_t durable_index; /* at the last look */
    uint64_t snapshot_index;
    uint64_t led_since_us; /* 0: does not lead */
    uint64_t pinned_index; /* 0: none */
    bool is_held;

    uint64_t applied_index;
    uint64_t marked_bytes; /* of log since the newest mark */
    uint64_t marks[MARKS]; /* a ring of applied indexes, MARK_BYTES of log apart; 0: none yet */
    uint32_t next_mark;

    uint64_t unreported_bytes;
    struct position positions[RAFT_MAX_MEMBERS]; /* in the order of the configuration */
};

struct compaction *compaction_init(raft_id self, uint64_t entries, uint64_t disk_bytes)
{
    struct compaction *c = memory_zalloc(sizeof(*c));
    c->self = self;
    c->kept_entries = entries ? entries : COMPACTION_KEPT_ENTRIES;
    c->share_bytes = space_log_share(disk_bytes);
    return c;
}

void compaction_close(struct compaction *c)
{
    memory_free(c);
}

void compaction_applied(struct compaction *c, uint64_t index, uint64_t log_bytes)
{
    c->applied_index = index;
    c->unreported_bytes += log_bytes;
    c->marked_bytes += log_bytes;
    if (c->marked_bytes >= MARK_BYTES) {
        c->marked_bytes = 0;
        c->marks[c->next_mark] = index;
        c->next_mark = (c->next_mark + 1) % MARKS;
    }
}

/* What the leader must keep of a log that is small enough: up to here it may go. */
static uint64_t members_allow(struct compaction *c, struct raft_driver *driver, uint64_t applied,
                              uint64_t now_us)
{
    bool leads = raft_driver_leads(driver);
    if (!leads || c->led_since_us == 0)
        c->led_since_us = leads ? now_us : 0;
    if (!leads)
        return UINT64_MAX;
    uint64_t led_us = now_us - c->led_since_us;
    uint64_t there = raft_driver_least_match(driver, ANSWERS_US, led_us < ANSWERS_US);
    uint64_t gone = raft_driver_least_match(driver, RESTARTS_US, led_us < RESTARTS_US);
    return min_of(there, max_of(gone, excess_of(applied, RESTARTS_SNAPSHOTS * c->kept_entries)));
}

/* The least index reported by another follower that is behind and makes progress, or UINT64_MAX. */
static uint64_t least_moving_index(struct compaction *c, const struct raft_driver_status *status,
                                   uint64_t now_us)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < status->member_count; i++) {
        raft_id id = status->members[i].member.id;
        uint64_t index = status->members[i].report.index;
        struct position *p = &c->positions[i];
        bool lags = id != c->self && id != status->leader && index < c->applied_index;
        if (!lags || p->id != id || p->index != index)
            *p = (struct position){.id = id, .index = index, .moved_us = now_us};
        if (lags && now_us < p->moved_us + stretched(STANDSTILL_US))
            least = min_of(least, index);
    }
    return least;
}

/* A member that waits for a snapshot. The leader pins the log, and for a sound one throttles. */
enum waiter { WAITER_NONE, WAITER_FAULTY, WAITER_SOUND };

/*
 * A full member may evict for its snapshot (rescue.h), and a failing one may be repaired, but
 * neither is sure to happen. One that has lost its files fetches no snapshot.
 */
static enum waiter snapshot_waiter(struct raft_driver *driver,
                                   const struct raft_driver_status *status, uint64_t tree_bytes)
{
    enum waiter waiter = WAITER_NONE;
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(driver, status, details);
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_driver_member_status *m = &status->members[i];
        if (!m->needs_snapshot || (!m->up && m->down_ms >= ANSWERS_US / 1000))
            continue;
        if (details[i].troubles & TROUBLE_LOST_FILES)
            continue;
        if (!m->disk.full && !(details[i].troubles & TROUBLE_INSTALL))
            return WAITER_SOUND;
        if (!m->disk.full || space_could_install(m->report.disk_total_bytes, tree_bytes))
            waiter = WAITER_FAULTY;
    }
    return waiter;
}

/* The pin stays when a newer snapshot appears, since the member keeps the one it has begun. */
static uint64_t next_pin(uint64_t pinned_index, uint64_t base_index,
                         const struct compaction_needs *needs)
{
    if (pinned_index >= base_index)
        return pinned_index;
    if (needs->snapshot_index >= base_index)
        return needs->snapshot_index;
    return needs->taking_index >= base_index ? needs->taking_index : 0;
}

static void report_if_due(struct compaction *c, struct raft_driver *driver)
{
    if (c->unreported_bytes < REPORT_BYTES)
        return;
    c->unreported_bytes = 0;
    if (!raft_driver_leads(driver))
        raft_driver_report_now(driver);
}

/* The last entry that is not among the newest, which stay: half of the log's share at most. */
static uint64_t last_old(struct compaction *c, uint64_t applied)
{
    uint32_t marks = (uint32_t)min_of(c->share_bytes / 2 / MARK_BYTES, MARKS);
    uint64_t mark = c->marks[(c->next_mark + MARKS - marks) % MARKS];
    return max_of(excess_of(applied, c->kept_entries), mark);
}

uint64_t compaction_pump(struct compaction *c, struct raft_driver *driver,
                         const struct compaction_needs *needs, uint64_t now_us)
{
    report_if_due(c, driver);
    bool news =
        needs->durable_index != c->durable_index || needs->snapshot_index != c->snapshot_index;
    if (now_us < c->next_us && !news)
        return c->next_us;
    c->durable_index = needs->durable_index;
    c->snapshot_index = needs->snapshot_index;
    struct raft_driver_status *status = raft_driver_status(driver);
    uint64_t applied = c->applied_index;
    uint64_t log_bytes = raft_driver_log_bytes(driver);
    uint64_t allowed = members_allow(c, driver, applied, now_us);
    uint64_t replayed = raft_driver_catching_up_index(driver);
    uint64_t old = last_old(c, applied);
    bool too_large = log_bytes >= c->share_bytes;
    enum waiter waiter =
        needs->needs_room ? WAITER_NONE : snapshot_waiter(driver, status, needs->tree_bytes);
    c->pinned_index =
        waiter != WAITER_NONE ? next_pin(c->pinned_index, status->base_index, needs) : 0;
    bool replays = replayed > 0 && replayed < old; /* a new leader assumes 0 of every member */
    bool is_tight = waiter == WAITER_SOUND && c->pinned_index && log_bytes >= c->share_bytes / 2;
    raft_driver_throttle(driver, is_tight || (replays && too_large));
    bool below_limit =
        log_bytes < c->share_bytes + needs->tree_bytes + raft_driver_unapplied_bytes(driver);
    uint64_t index = UINT64_MAX; /* as far as members are concerned */
    if (!too_large || log_bytes < needs->snapshot_bytes)
        index = allowed;
    else if (below_limit)
        index = min_of(replayed, c->pinned_index ? c->pinned_index : UINT64_MAX);
    uint64_t moving_index = least_moving_index(c, status, now_us);
    if (moving_index < index && below_limit && raft_driver_is_crowded(driver))
        index = moving_index;
    memory_free(status);
    uint64_t older_segments = raft_driver_log_old_index(driver);
    c->is_held = index < older_segments;
    bool is_short = needs->needs_room || needs->wants_room;
    old = too_large || is_short ? max_of(old, older_segments) : min_of(old, needs->snapshot_index);
    raft_driver_compact(driver, min_of(index, min_of(old, needs->durable_index)));
    c->next_us = now_us + EVERY_US;
    return is_short ? c->next_us : UINT64_MAX;
}

bool compaction_is_held(const struct compaction *c)
{
    return c->is_held;
}
