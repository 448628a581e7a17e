/* SPDX-License-Identifier: MIT */
/*
 * file_expiry.h - the leader finds the files that are due, and proposes EXPIRE
 * (store/apply/expiry.h).
 *
 * There is no state per file. Each node samples its applied index against its monotonic clock
 * (ages.h), and so knows which index is one TTL old. The store orders the files of each TTL by
 * their last change, and once a second the leader queries those unchanged since that index. The
 * cost depends only on the number of files that are due.
 *
 * A node has no samples from before it started. So the leader also replicates elapsed time in ticks
 * (store/apply/elapsed.h), and an index has the greater of the two ages. Ticks are proposed only
 * while files have a TTL.
 *
 * A file expires late rather than early: the leader allows for a fast clock. An election resets
 * nothing. EXPIRE from a paused or deposed leader does nothing if the file has changed since.
 *
 * When many files are due at once, as after a node's death, they expire in batches, one at a time,
 * so that other changes can run in between.
 *
 * A delegation refuses EXPIRE, and is thereby recalled (store/apply/delegation.h). A busy holder
 * soon takes the next one, so the leader tries again whenever the delegations have changed.
 *
 * Thread: the loop's, except for the query.
 */
#ifndef RAFTFS_NODE_DUTIES_FILE_EXPIRY_H
#define RAFTFS_NODE_DUTIES_FILE_EXPIRY_H

#include <uv.h>

#include "daemon/changes.h"
#include "node/duties/ages.h"
#include "store/store.h"

enum { FILE_EXPIRY_AT_ONCE = 256 };

struct removal {
    struct backend_change change;
    struct file_expiry *expiry;
};

/* All zero except for what file_expiry_init() sets. */
struct file_expiry {
    struct store *store;
    struct changes *changes;
    uv_loop_t *loop;
    uv_work_t query;
    bool asking; /* the query owns `ages`, `asked_us`, `elapsed` and the results */
    bool closing;
    bool unreadable;  /* the query's: the disk has failed it */
    uint64_t queries; /* that it has not */
    struct ages ages;
    uint64_t applied_index; /* as of the last loop iteration */
    uint64_t note_us;       /* when to take the next sample */
    uint64_t asked_us;
    uint64_t check_us;          /* when to query the store next */
    bool is_refused;            /* a removal, by a delegation */
    uint64_t buffering_version; /* before the last query */
    struct store_elapsed elapsed;
    uint64_t since_tick_us;     /* from the newest of those until `asked_us` */
    struct backend_change tick; /* is pending while it has a command */
    uint32_t found_count;
    uint32_t pending; /* of `removals` */
    struct store_expired found[FILE_EXPIRY_AT_ONCE];
    struct removal removals[FILE_EXPIRY_AT_ONCE];
};

void file_expiry_init(struct file_expiry *expiry, struct store *store, struct changes *changes,
                      uv_loop_t *loop);

/* Before `changes` is closed. The memory is needed until the loop is closed, too. */
void file_expiry_close(struct file_expiry *expiry);

struct stall_sample file_expiry_progress(const struct file_expiry *expiry);

/* Once per loop iteration; returns when to call again. */
uint64_t file_expiry_pump(struct file_expiry *expiry, bool leads, uint64_t now_us);

#endif
