/* SPDX-License-Identifier: MIT */
/*
 * lock_holds.h - which owner has held which bytes, and when, by what the programs were told.
 *
 * The ranges of all calls cut a file into pieces. A *hold* is what one call has taken, or may have
 * taken, of one piece. It knows nothing of lost locks (lost_locks.h).
 *
 *     take ───────┐              release ────┐
 *     |  possible |   certain    |  possible | ... until the node has settled (calm.h)
 */
#ifndef RAFTFS_MOUNT_SIM_LOCK_HOLDS_H
#define RAFTFS_MOUNT_SIM_LOCK_HOLDS_H

#include "base/array_items.h"
#include "cluster/log.h"
#include "oracle/span.h"
#include "schedule/lock_call.h"

struct hold {
    const struct call *take;
    struct lock_range range;
    struct span possible;

    /* The rest only if the call has succeeded. */
    bool is_granted;
    struct span certain;
    const struct call *release; /* the first that may weaken it; or NULL */
    uint64_t granted_index;     /* of its entry in the log; 0: it has none */
    uint64_t ended_index;       /* of the first later entry that may weaken it; or UINT64_MAX */
};

extern struct array holds; /* by the beginning of their calls */

#define holds_for_each(item) array_for_each (const struct hold, item, &holds)

void holds_derive(void);

/* Whether another node may still have found it held at some time of the span, or this node. */
bool hold_is_possible(const struct hold *hold, int seen_from_node, struct span span);

/* An owner of fcntl(2) may lock through several descriptors, of which one is lost. */
bool hold_has_one_descriptor(const struct hold *hold);

/* Whether both lock calls are of one owner, on one file. */
bool lock_calls_share_owner(const struct call *a, const struct call *b);

/* Whether the call may have let go of something that the owner of `take` holds of that file. */
bool lock_call_may_release(const struct call *call, const struct call *take);

/*
 * Whether `call` cannot get its lock while `take` has that range. For SQLite's files in WAL mode
 * the reference leaves some cases open.
 */
bool lock_calls_conflict(const struct call *take, struct lock_range range, const struct call *call,
                         enum certainty how);

/* Whether its node decides it alone, as on a special file. */
bool lock_call_is_local(const struct call *call);

/* A node sends such a change to learn the outcome of one that has timed out. */
static inline bool entry_does_nothing(const struct log_entry *e)
{
    return e->is_void || e->command.if_version == UINT64_MAX;
}

/* Whether the entry was applied, and asks for a lock. */
bool lock_entry_asks(const struct log_entry *e);

/* Whether it asks for that call's lock. */
bool lock_entry_is_of(const struct log_entry *e, const struct call *call);

/* The last such entry with the status 0, or the first with another; 0: there is none. */
uint64_t lock_call_entry(const struct call *call, int status);

#endif
