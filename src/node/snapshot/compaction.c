/* SPDX-License-Identifier: MIT */
#include "node/snapshot/compaction.h"

#include "base/memory.h"
#include "base/space.h"

enum {
    EVERY_US = 1000 * 1000,
    ANSWERS_US = 3 * 1000 * 1000,   /* heard within this time: it is there */
    RESTARTS_US = 60 * 1000 * 1000, /* heard within this time: it may come back soon */
    RESTARTS_SNAPSHOTS = 10,        /* that many times the kept entries are kept for it */
    MARK_BYTES = 1024 * 1024,       /* of log between two marks */
    MARKS = 64,                     /* what stays is at most about MARKS * MARK_BYTES */
};

struct compaction {
    uint64_t kept_entries;
    uint64_t share_bytes; /* what the log may take before it waits for no member */
    uint64_t next_us;
    uint64_t durable_index; /* at the last look */
    uint64_t snapshot_index;
    uint64_t led_since_us; /* 0: does not lead */

    uint64_t applied_index;
    uint64_t marked_bytes; /* of log since the newest mark */
    uint64_t marks[MARKS]; /* a ring of applied indexes, MARK_BYTES of log apart; 0: none yet */
    uint32_t next_mark;
};

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

struct compaction *compaction_init(uint64_t entries, uint64_t disk_bytes)
{
    struct compaction *c = memory_zalloc(sizeof(*c));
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
    c->marked_bytes += log_bytes;
    if (c->marked_bytes >= MARK_BYTES) {
        c->marked_bytes = 0;
        c->marks[c->next_mark] = index;
        c->next_mark = (c->next_mark + 1) % MARKS;
    }
}

/* The last index that is `entries` behind what is applied. */
static uint64_t behind(uint64_t applied_index, uint64_t entries)
{
    return applied_index > entries ? applied_index - entries : 0;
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
    return min_of(there, max_of(gone, behind(applied, RESTARTS_SNAPSHOTS * c->kept_entries)));
}

/* The last entry that is not among the newest, which stay: half of the log's share at most. */
static uint64_t last_old(struct compaction *c, uint64_t applied)
{
    uint32_t marks = (uint32_t)min_of(c->share_bytes / 2 / MARK_BYTES, MARKS);
    uint64_t mark = c->marks[(c->next_mark + MARKS - marks) % MARKS];
    return max_of(behind(applied, c->kept_entries), mark);
}

uint64_t compaction_pump(struct compaction *c, struct raft_driver *driver,
                         const struct compaction_needs *needs, uint64_t now_us)
{
    bool news =
        needs->durable_index != c->durable_index || needs->snapshot_index != c->snapshot_index;
    if (now_us < c->next_us && !news)
        return c->next_us;
    c->durable_index = needs->durable_index;
    c->snapshot_index = needs->snapshot_index;
    uint64_t applied = c->applied_index;
    uint64_t log_bytes = raft_driver_log_bytes(driver);
    uint64_t allowed = members_allow(c, driver, applied, now_us);
    uint64_t old = last_old(c, applied);
    bool too_large = log_bytes >= c->share_bytes;
    if (too_large || needs->needs_room)
        old = max_of(old, raft_driver_log_old_index(driver));
    uint64_t index = min_of(old, needs->durable_index);
    if (!too_large || log_bytes < needs->snapshot_bytes)
        index = min_of(index, allowed);
    else if (log_bytes < c->share_bytes + needs->tree_bytes)
        index = min_of(index, raft_driver_catching_up_index(driver));
    if (!too_large && !needs->needs_room)
        index = min_of(index, needs->snapshot_index);
    raft_driver_compact(driver, index);
    c->next_us = now_us + EVERY_US;
    return needs->needs_room ? c->next_us : UINT64_MAX;
}
