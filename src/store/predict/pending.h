/* SPDX-License-Identifier: MIT */
/*
 * pending.h - the inodes and names that pending changes (predict.h) have touched.
 *
 * Each has one entry, with its state after the last such change and that change's number. A
 * volume's entries are also in its queue, by number, so retiring visits only those that go. A
 * change of a name also changes its directory and its inode, so their entries outlive the name's.
 *
 * The applying thread notes what this node's commands have made of each inode here. Retiring
 * compares with that: it reads no row, and later changes by other nodes do not count.
 *
 * The *era* grows whenever entries go. A query that has read rows before it asks here must start
 * again if the era has changed: it may have missed a change in both places.
 *
 * Threads: the predicting one makes and removes entries, and reads them without the lock. Others
 * read under the lock.
 */
#ifndef RAFTFS_STORE_PREDICT_PENDING_H
#define RAFTFS_STORE_PREDICT_PENDING_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/map.h"
#include "store/predict/chunk_runs.h"
#include "store/tables/tree.h"

/* A store's. */
struct pending {
    pthread_mutex_t lock;
    struct map inodes;
    struct map names;
    atomic_bool has_any;
    _Atomic(uint64_t) era;
};

struct pending_queue {
    struct list inodes;
    struct list names;
    uint64_t retired; /* the last such number */
};

/* What a rule can change of an inode. */
struct pending_state {
    struct store_attr attr; /* nlink 0: it is removed */
    uint64_t dotdot;        /* 0: as in its row */
    uint64_t claim;         /* the highest pending one */
    bool has_chunks;        /* false: it has the chunks that are stored; the rest is unset */
    uint32_t assumed;       /* so many leading chunks are stored, going by the count of holes */
    struct chunk_runs chunks;
};

struct pending_inode {
    struct map_link by_ino;
    struct list_link in_queue;
    const struct pending_queue *queue;
    uint64_t number;
    uint64_t created;    /* the number of that change; 0: it had been retired */
    uint32_t name_count; /* of a directory: its pending names that stand for an inode */
    bool has_set_mtime;  /* its last change has */
    struct pending_state state;

    /* Under the lock. */
    struct store_attr applied;
    bool is_applied_known; /* false: a snapshot has replaced the tree since */
};

struct pending_name {
    struct map_link by_hash;
    struct list_link in_queue;
    uint64_t number;
    uint64_t dir;
    uint64_t ino; /* 0: it is removed */
    uint8_t bytes;
    char text[];
};

void pending_init(struct pending *pending);
void pending_close(struct pending *pending); /* it must be empty */

static inline bool pending_has_any(const struct pending *pending)
{
    return atomic_load(&pending->has_any);
}

/* NULL: there is no entry. */
struct pending_inode *pending_find_inode(const struct pending *pending, uint64_t ino);
struct pending_name *pending_find_name(const struct pending *pending, uint64_t dir,
                                       struct name name);

/* Its creation is pending, so a directory has no names but the pending ones. */
static inline bool pending_is_new(const struct pending_inode *inode)
{
    return inode->created > inode->queue->retired;
}

/* Under the lock, which makes them one change; its inodes first. `before` is zeroed for a new one.
 */
void pending_put_inode(struct pending *pending, struct pending_queue *queue, uint64_t number,
                       const struct store_attr *before, const struct pending_state *after);
void pending_put_name(struct pending *pending, struct pending_queue *queue, uint64_t number,
                      uint64_t dir, struct name name, uint64_t ino);

/* Removes the entries up to `number`. False: one of them differs from what was applied. */
bool pending_retire(struct pending *pending, struct pending_queue *queue, uint64_t number);
void pending_drop(struct pending *pending, struct pending_queue *queue);

/* The applying thread: these changes become visible; or a snapshot's tree does. */
void pending_note_applied(struct pending *pending, const struct store_change *changes,
                          uint32_t count);
void pending_note_snapshot(struct pending *pending);

#endif
