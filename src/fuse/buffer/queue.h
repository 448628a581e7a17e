/* SPDX-License-Identifier: MIT */
/*
 * queue.h - the accepted changes of one delegation that have not landed, oldest first.
 *
 * Each is a *record*: a u32 length and its command, whose `seq` counts the delegation's changes
 * from 1. Records are only appended, by queue_append(), and never rewritten. They are grouped into
 * batches; the last one is *open* until it is full or sent. Adjacent writes are merged when a batch
 * is encoded, which saves the store from rewriting a chunk for each.
 *
 * With -o linger the queue has a spool (keeper/spool.h), which has each record and knows where the
 * batches begin. So the next daemon sends the same batches, and the store applies each once. A
 * record's tag there has its maker's process. The session follows that maker's first record in each
 * batch.
 *
 * One thread.
 */
#ifndef RAFTFS_FUSE_BUFFER_QUEUE_H
#define RAFTFS_FUSE_BUFFER_QUEUE_H

#include <sys/types.h>

#include "base/array.h"
#include "base/list.h"
#include "fuse/keeper/spool.h"
#include "store/apply/command.h"

enum { QUEUE_BATCHES = 8, QUEUE_BYTES = 4 * COMMAND_DATA_BYTES, QUEUE_LEAST_RECORD_BYTES = 40 };

/* A process that has made a change. */
struct maker {
    pid_t process; /* 0: none */
    pid_t session; /* of setsid(2); -1: unknown */
};

struct batch {
    struct list_link link;
    struct array records;
    uint64_t after, last; /* it has the records with a `seq` between these, and the last */
    uint64_t number;      /* of its first change, among all of the mount's */
    uint64_t opened_us;
    size_t padding_bytes;   /* delegation.h */
    size_t destroyed_bytes; /* of values, which history has to keep (admission.c) */
    struct array edits;     /* queued_edits.h */
    bool is_closed;
    bool may_have_copy; /* it does more than remove names */
    size_t spooled_bytes;
    struct array makers; /* of struct maker, one for each process */
    pid_t last_thread;   /* whose process is among them */
    struct array ended;  /* of uint64_t: the inodes whose rewrites it ends */
};

struct queue {
    struct list batches;
    uint32_t count;
    size_t bytes;
    uint64_t accepted; /* the last `seq` */
    struct spool spool;
};

/* It has no spool. */
void queue_init(struct queue *queue);

/*
 * Fills an empty queue from an earlier daemon's spool, in closed batches. `*number` counts the
 * changes. False: the spool is damaged, and the queue stays empty.
 */
bool queue_inherit(struct queue *queue, const struct ledger *from, const struct ledger_spool *entry,
                   uint64_t *number);

/* NULL: it is empty. */
static inline struct batch *queue_first(const struct queue *queue)
{
    return list_entry(list_first(&queue->batches), struct batch, link);
}

/* Whether a command of this size fits. That closes a batch which it would overfill. */
bool queue_make_room(struct queue *queue, size_t bytes);

/* Closes the open batch, if it has the record with this `seq`. */
void queue_close_at(struct queue *queue, uint64_t seq);

/* NULL: the next change begins one. */
struct batch *queue_open_batch(const struct queue *queue);

/*
 * After queue_make_room(). Sets c->seq, and returns the batch that has it now. `maker` may be none
 * if that batch knows it already.
 */
struct batch *queue_append(struct queue *queue, struct command *c, struct maker maker,
                           uint64_t number, uint64_t now_us);

/* Whether this process, or another of its session, has made one of its changes. */
bool batch_has_maker(const struct batch *batch, struct maker maker);
bool batch_has_end(const struct batch *batch, uint64_t ino);

/* The `number` of the batch that has this `seq`; 0: none has. */
uint64_t queue_horizon_of(const struct queue *queue, uint64_t seq);

/* Appends the u64 numbers of the inodes that its changes make. */
void queue_list_creations(const struct queue *queue, struct array *inos);

/* Closes it, and returns its BATCH with this mode. */
struct buf *batch_encode(struct batch *batch, uint32_t volume, uint64_t delegation, uint32_t mode);

void queue_remove_first(struct queue *queue);

#endif
