/* SPDX-License-Identifier: MIT */
/*
 * delegation.h - this node's delegation of one volume: taking it, sending its queue, returning it.
 *
 * What has landed, and whether the delegation is recalled or has ended, is read from the store
 * (store/buffering/buffering.h), never from a command's result. So timeouts, repetitions and
 * snapshots need no cases of their own: a batch is sent until the store shows it, or shows the end.
 *
 * The writer *trusts* its delegation for a quarter of the silence after which the leader may revoke
 * it (node/duties/delegation_revoke.h). That counts from when it sent the last command after which
 * the delegation was unrecalled, by a clock that also runs while the process or the machine stands
 * still. Only a trusted delegation accepts changes, and saves reads their barrier. A change of the
 * volume with an unknown outcome ends the trust, until a later command has settled that.
 *
 * TAKE follows all earlier commands of the session, so only later ones can disturb predictions.
 *
 * A delegation that was contested, or has gained little, is followed by a longer *rest*. So the
 * others make progress, and writers on several nodes soon pay almost nothing.
 *
 * A delegation counts as running (mount_state.h) unless it is resting or stranded, so a stop or a
 * restart in place lands its queue first. A restart gives up if that takes too long. A stop tries
 * for one timeout, and then leaves the queue in the ledger or drops it.
 *
 * The next daemon *inherits* the queues in that ledger, and drains them. Its store may be behind
 * until its session is open, so it believes the store only from then on. No query shows an
 * inherited change before it has landed. So all requests in its volume wait for that, and so do
 * those for an inode that the store lacks.
 *
 * Only a delegation that accepts no more changes uses the disks' reserve for removals, and ENOSPC
 * makes it one. So the reserve has to take at most what is queued at that moment.
 *
 * No function here resumes a request: they wake the tick.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_DELEGATION_H
#define RAFTFS_FUSE_BUFFER_DELEGATION_H

#include "fuse/buffer/delegation_states.h"
#include "fuse/buffer/layer.h"
#include "fuse/buffer/queue.h"

/* One for each volume that this node has recently changed or recalled. */
struct delegation {
    struct map_link link;    /* in buffer->delegations */
    struct list_link in_use; /* in buffer->busy or buffer->idle */
    struct buffer *buffer;
    uint32_t volume;
    enum delegation_state state;
    unsigned slot;    /* in buffer->slots and in the ledger, unless it is resting */
    uint64_t used_us; /* by its last change */

    /* Resting. */
    uint32_t streak; /* of changes in quick succession */
    uint64_t rest_us, rest_until_us;

    /* Holding and draining. */
    uint64_t number;
    struct store_volume row;
    struct predictor *predictor; /* NULL: the queue is inherited */
    struct queue queue;
    uint64_t urgent;                   /* the highest horizon that is waited for */
    uint64_t confirmed_us, doubted_us; /* by clock_boot_us() */
    uint64_t stamp, stamp_offset_ns;
    int32_t gain; /* in commits that callers were spared lately */
    enum store_delegation_state seen;

    /* Its TAKE, BATCH or RETURN. */
    struct backend_change command;
    bool is_sending;
    bool is_last_try;
    bool uses_reserve;
    uint32_t sent_bytes;
    uint64_t sent_us;   /* by clock_boot_us() */
    uint64_t failed_us; /* of the last batch; 0: it has not */

    /* admission.c */
    struct list held;        /* changes, in order */
    uint32_t in_flight;      /* commands that were not accepted */
    uint32_t ends_in_flight; /* those of them that only end rewrites */
    uint64_t emptied_ino;    /* last, while it was resting */
    bool is_admitting;

    /* recall_wait.c */
    struct backend_change recall;
    bool is_recalling;
    uint64_t recall_failed_us;
};

static inline struct delegation *delegation_find(const struct buffer *b, uint32_t volume)
{
    return map_entry(map_find(&b->delegations, volume), struct delegation, link);
}

/* Makes it if need be. It lasts while the tick finds it in use, and for some seconds more. */
struct delegation *delegation_use(struct buffer *b, uint32_t volume);

/* A resting one's volume gets a change that might have been accepted. It may begin to ask. */
void delegation_note_change(struct delegation *d);

/* Another node's delegation has refused a command of this node. */
void delegation_note_refusal(struct delegation *d);

/* With less free space, none is taken or kept. */
bool delegation_has_disk_space(const struct mount *m);

bool delegation_is_trusted(const struct delegation *d);

/* For the next change. */
uint64_t delegation_next_stamp(struct delegation *d);

/*
 * Whether the queue takes a command of this size now. Its *padding* is the zeros that the store
 * will add to its data. They count too, since the disks have to take them.
 */
bool delegation_make_room(struct delegation *d, size_t bytes, size_t padding_bytes);

/* Accepts the command that was predicted last. `thread` has made it, or is 0. */
void delegation_accept(struct delegation *d, struct command *c, pid_t thread, size_t padding_bytes);

/* A change that was not accepted, and was sent at this clock_boot_us(), has a result or none. */
void delegation_note_outcome(struct delegation *d, uint64_t sent_us, bool is_known);

/* It accepts no more changes, if it did. */
void delegation_yield(struct delegation *d);

/* Takes in what the store says. That may retire changes, or find them lost. */
void delegation_observe(struct delegation *d);

/* 0: the horizon is reached. 1: its batches are sent at once. -ETIMEDOUT: there is an outage. */
int delegation_await(struct delegation *d, uint64_t horizon);

/* The same for all volumes. */
int delegation_await_all(struct buffer *b, uint64_t horizon);

/*
 * The same for all but `except`, and only for the batches of this process, and those of its session
 * that may have a copy. Process 0 stands for all.
 */
int delegation_await_maker(struct buffer *b, uint64_t horizon, uint32_t except, struct maker maker);

/* Before the first request: takes over a queue of an earlier daemon's ledger. */
void delegation_inherit(struct buffer *b, const struct ledger *from,
                        const struct ledger_spool *entry);

/* The horizon of the inherited changes that may be in this volume; 0: there are none. */
uint64_t delegation_inherited_horizon(const struct buffer *b, uint32_t volume);

/* Once nothing runs any more: ends the stranded ones, whose queues stay in the ledger or are lost.
 */
void delegation_end_stranded(struct buffer *b, bool is_kept);

/* The tick's: sends what is due. */
void delegation_advance_all(struct buffer *b);
void delegation_set_idle_aside(struct buffer *b);

/* A test's hook: all queues are lost. */
void delegation_forfeit_all(struct buffer *b);

void delegation_free_all(struct buffer *b);

#endif
