/* SPDX-License-Identifier: MIT */
/*
 * rewrite_expiry.h - the leader ends rewrites that their own node has failed to end
 * (store/apply/rewrites.h) because it died, stalled or was partitioned.
 *
 * The leader samples its applied index at each tick. A claim is overdue if it was first in its
 * queue REWRITE_EXPIRY_TICKS ticks ago, a little longer than its node lets a rewrite last. Only
 * ticks of the current leadership count, and a stalled leader misses its ticks. So time without a
 * leader never ends a rewrite. The file may still be open, so the end is an early one.
 *
 * Thread: the loop's, except for the query.
 */
#ifndef RAFTFS_NODE_DUTIES_REWRITE_EXPIRY_H
#define RAFTFS_NODE_DUTIES_REWRITE_EXPIRY_H

#include <uv.h>

#include "daemon/changes.h"
#include "formats/deadlines.h"
#include "store/store.h"

enum { REWRITE_EXPIRY_AT_ONCE = 256 };

struct rewrite_end {
    struct backend_change change;
    struct rewrite_expiry *expiry;
};

/* All zero except for what rewrite_expiry_init() sets. */
struct rewrite_expiry {
    struct store *store;
    struct changes *changes;
    uv_loop_t *loop;
    uint64_t ended; /* claims, since the node started */
    bool closing;

    uint64_t tick_us;                       /* when the next tick is due */
    uint64_t ticks;                         /* of this leadership */
    uint64_t samples[REWRITE_EXPIRY_TICKS]; /* by tick, modulo their number */
    uint64_t clear_index;                   /* no claim is left from this index or before */

    uv_work_t query;
    bool asking; /* the query owns the next three */
    uint64_t asked_index;
    int found_count; /* or a negative errno */
    struct store_claim found[REWRITE_EXPIRY_AT_ONCE];

    uint32_t pending; /* of `ends` */
    struct rewrite_end ends[REWRITE_EXPIRY_AT_ONCE];
};

void rewrite_expiry_init(struct rewrite_expiry *expiry, struct store *store,
                         struct changes *changes, uv_loop_t *loop);

/* Before `changes` is closed. The memory is needed until the loop is closed, too. */
void rewrite_expiry_close(struct rewrite_expiry *expiry);

/* Once per loop iteration; returns when to call again. */
uint64_t rewrite_expiry_pump(struct rewrite_expiry *expiry, bool leads, uint64_t now_us);

#endif
