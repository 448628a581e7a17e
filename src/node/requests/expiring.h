/* SPDX-License-Identifier: MIT */
/*
 * expiring.h - which files are due: the leader proposes that they expire (store/apply/expiry.h).
 *
 * Nothing is kept of any file. Each node notes how far it had applied the log at which time
 * (ages.h), by its monotonic clock. So it knows which index is as old as a ttl, and the store has
 * the files with that ttl in the order of their last changes: once a second the leader asks it for
 * those that were not changed since. That costs as much as is due, however many files there are.
 *
 * A node has noted nothing of the time before it started. So, from feature level 2, the leader also
 * replicates elapsed time in ticks (store/apply/elapsed.h), and an index is as old as the greater
 * of the two says. Ticks are proposed only while files have a TTL.
 *
 * A file goes late rather than early: clocks may be fast, so the leader counts longer. An election
 * sets nothing back. A leader that was paused, or is none any more, names a change in its command
 * that is not the last one by then.
 *
 * Many files that are due at once, as those of a node that is gone, go in parts: the next ones are
 * looked for when these are gone, and other changes come in between.
 *
 * Thread: the loop's, but for the query.
 */
#ifndef RAFTFS_NODE_REQUESTS_EXPIRING_H
#define RAFTFS_NODE_REQUESTS_EXPIRING_H

#include <uv.h>

#include "node/requests/ages.h"
#include "node/requests/changes.h"
#include "store/store.h"

enum { EXPIRING_AT_ONCE = 256 };

struct removal {
    struct backend_change change;
    struct expiring *expiring;
};

/* All zero but for what expiring_init() sets. */
struct expiring {
    struct store *store;
    struct changes *changes;
    uv_loop_t *loop;
    uv_work_t query;
    bool asking; /* `ages`, `asked_us`, `elapsed` and what is found are the query's */
    bool closing;
    struct ages ages;
    uint64_t applied_index; /* as the last turn left it */
    uint64_t note_us;       /* when to note the next one */
    uint64_t asked_us;
    uint64_t look_us; /* when to ask the store next */
    struct store_elapsed elapsed;
    uint64_t since_tick_us;     /* from the newest of those until `asked_us` */
    struct backend_change tick; /* is pending while it has a command */
    uint32_t found_count;
    uint32_t pending; /* of `removals` */
    struct store_expired found[EXPIRING_AT_ONCE];
    struct removal removals[EXPIRING_AT_ONCE];
};

void expiring_init(struct expiring *expiring, struct store *store, struct changes *changes,
                   uv_loop_t *loop);

/* Before `changes` is closed. The memory is needed until the loop is closed, too. */
void expiring_close(struct expiring *expiring);

/* Once a turn: returns when to call again. */
uint64_t expiring_pump(struct expiring *expiring, bool leads, uint64_t now_us);

#endif
