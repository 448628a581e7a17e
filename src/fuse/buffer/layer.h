/* SPDX-License-Identifier: MIT */
/* layer.h - the state that this folder's files share. README.md is the design. */
#ifndef RAFTFS_FUSE_BUFFER_LAYER_H
#define RAFTFS_FUSE_BUFFER_LAYER_H

#include "base/map.h"
#include "fuse/mount_state.h"
#include "fuse/request/timer.h"

/* In place of a volume's ID: the store does not have the inode, or all volumes are meant. */
#define BUFFER_ANY_VOLUME UINT32_MAX

/* One that a stop could not land. */
struct unsent_queue {
    uint32_t volume;
    uint64_t changes, bytes;
    bool is_kept; /* in the ledger, for the next daemon */
};

/* Which batches a test keeps from being sent. */
enum buffer_hold { BUFFER_HOLDS_NONE, BUFFER_HOLDS_UNAWAITED, BUFFER_HOLDS_ALL };

struct buffer {
    struct mount *mount;
    struct timer tick;
    bool is_open;
    bool is_eager;         /* a test's hook: each change takes the delegation */
    enum buffer_hold hold; /* likewise */
    bool is_lazy;          /* likewise: its trust does not expire */
    uint64_t seen_version; /* store_buffering_version(), when the tick was last asked for */

    /* delegation.c */
    struct map delegations; /* by volume */
    struct list busy;       /* those that the tick advances */
    struct list idle;       /* the others, by when they became so */
    uint64_t slots;         /* a bit for each that is not resting */
    uint64_t swept_version; /* as of which this node has no forgotten delegation */
    uint64_t accepted;      /* the number of the last change */
    uint64_t inherited;     /* that of the last inherited one, until that horizon is reached */
    bool is_uninformed;     /* buffer.h */
    size_t queued_bytes;
    uint64_t removed_batches;
    size_t writers;      /* the other nodes that have a delegation */
    struct array unsent; /* of struct unsent_queue, once the mount stops */

    struct {
        uint64_t disclaimed; /* no delegation up to this number may accept a change */
        uint64_t pushed_us, pause_us;
        uint32_t in_flight, unlocks; /* the commands of the push, and the copies behind it */
        bool is_unsent;              /* one of the push's is in no log */
    } lag;                           /* lagging_store.c */

    struct array cached_looks; /* lock_recalls.c */
    struct array causes;       /* recall_wait.c */

    struct list followers; /* admission.c: changes that wait for a horizon in other volumes */
    struct list strays;    /* and those whose inode an inherited change may make */
    struct list arrivals;  /* and those whose volume is unknown, while a thread searches */
    struct list unjudged;  /* and those whose caller's job is unknown (loss_jobs.h) */
    bool is_searching;
    struct list waiters;   /* each tick resumes them, and they check their condition again */
    struct losses *losses; /* loss_processes.h; NULL: there was none */
};

/* Whether a request may have to wait for this node's queues, or fail for their loss. */
static inline bool buffer_is_active(const struct buffer *b)
{
    return b->slots || b->losses;
}

/* Something has happened: the tick runs before the loop sleeps again. */
static inline void buffer_wake(struct buffer *b)
{
    timer_start(b->mount->timers, &b->tick, TIMER_NOW);
}

static inline void buffer_keep_ticking(struct buffer *b)
{
    if (!timer_runs(&b->tick))
        timer_start(b->mount->timers, &b->tick, TIMER_10_MS);
}

static inline uint64_t buffer_timeout_us(const struct buffer *b)
{
    return b->mount->backend->timeout_ms * UINT64_C(1000);
}

/*
 * The inode's volume, which is 0 outside volumes. False: the loop would have to wait for the disk.
 * Any thread.
 */
static inline bool buffer_find_volume(struct store *store, uint64_t ino, uint32_t *volume)
{
    struct store_attr attr;
    const int status = store_getattr(store, ino, &attr);
    *volume = status == 0 ? attr.volume : BUFFER_ANY_VOLUME;
    return status != -EAGAIN;
}

#endif
