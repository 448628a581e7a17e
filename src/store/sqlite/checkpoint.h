/* SPDX-License-Identifier: MIT */
/*
 * checkpoint.h - moves SQLite's write-ahead log into the database, on a thread of its own.
 *
 * Nothing in SQLite is synced when a batch is applied; the Raft log holds it. A checkpoint syncs,
 * and what had been saved when it began is then durable here. It runs once the write-ahead log
 * has grown to CHECKPOINT_PAGES, beside the apply thread and at the pace of pace.h; what has come
 * meanwhile is then moved while the apply thread waits for a moment. An idle store is left alone.
 *
 * Changes that come faster than the disk takes them are slowed gradually, so that the log stays
 * within checkpoint_max_pages() and no change waits for all of it to be moved.
 */
#ifndef RAFTFS_STORE_SQLITE_CHECKPOINT_H
#define RAFTFS_STORE_SQLITE_CHECKPOINT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct ballast;
struct checkpoint;
struct shadow;
struct store_options;

enum {
    CHECKPOINT_PAGES = 2048,      /* 8 MiB: a checkpoint is due */
    CHECKPOINT_MAX_PAGES = 16384, /* 64 MiB: only the batches in progress exceed it */
    CHECKPOINT_ENTRY_BYTES = 16 * 1024 * 1024,
};

/* CHECKPOINT_MAX_PAGES, or fewer where that is too much of the disk that `path` is on. */
int checkpoint_max_pages(const char *path);

/*
 * `saved_index` and the feature level are what SQLite shows. The ballast is looked after from here.
 * 0 or a negative errno.
 */
int checkpoint_open(struct checkpoint **out, const char *path, const struct store_options *options,
                    struct ballast *ballast, const _Atomic(uint64_t) *saved_index,
                    const _Atomic(uint32_t) *level);

/*
 * Preallocates the write-ahead log, which has `pages`, so that it can grow by `least` though the
 * disk is full; by `wanted`, if the disk and the log's limit allow that. Where a file system cannot
 * promise that, it is taken as granted. Apply thread, or under the lock that it holds.
 */
void checkpoint_make_room(struct checkpoint *c, int pages, int least, int wanted);

/* Likewise: whether one transaction may add `more`. It never gets more than half of the limit. */
[[nodiscard]] bool checkpoint_has_room(const struct checkpoint *c, int pages, int more);

/*
 * How many bytes of changes the disk still has room for: each is written to the write-ahead log and
 * then to the database, and what waits for that has its room first. Negative: it may lack some. A
 * disk that is short of room is given back what is free. Any thread; does not wait for the disk.
 */
int64_t checkpoint_room_bytes(struct checkpoint *c);

/* Likewise: how large a snapshot the disk has room for. */
int64_t checkpoint_snapshot_room_bytes(const struct checkpoint *c);

/*
 * An entry of this size was applied. After CHECKPOINT_ENTRY_BYTES a checkpoint is due even if they
 * changed little, as refused commands do: the Raft log is compacted only up to the durable index.
 * Under the apply thread's lock.
 */
void checkpoint_count_entry(struct checkpoint *c, uint32_t bytes);

/* The write-ahead log has this many pages now. Waits while that is too many. Apply thread. */
void checkpoint_grown(struct checkpoint *c, int pages);

/*
 * Waits for a checkpoint, and opens a shadow that has all that was saved before the call
 * (shadow.h). Any thread but the apply thread. 0; -ECANCELED once *cancel is set; or another
 * negative errno.
 */
int checkpoint_open_shadow(struct checkpoint *c, const atomic_bool *cancel, struct shadow **out);

/* Closes it. Returns `status`, the result of reading it, or the shadow's error if that is the
 * cause.
 */
int checkpoint_close_shadow(struct checkpoint *c, struct shadow *shadow, int status);

/*
 * Waits until all that is applied is in the database and synced, at the pace of pace.h. Any thread.
 * 0 or a negative errno: -EBUSY, if somebody does not stop reading an old state.
 */
int checkpoint_all(struct checkpoint *c);

/* Likewise, and frees the write-ahead log's disk space. Under the apply thread's lock. */
int checkpoint_truncate(struct checkpoint *c);

/*
 * Around a rename that replaces the database, under the apply thread's lock and without shadows.
 * The first follows checkpoint_truncate(), and syncs the empty log. The second syncs the directory;
 * no checkpoint runs until it has returned 0, so after an error it must be called again.
 */
void checkpoint_disconnect(struct checkpoint *c);
int checkpoint_reconnect(struct checkpoint *c);

/*
 * Pages have been freed, and no more are for now: soon the disk gets back what is not needed
 * (holes.h), however little the write-ahead log holds. Any thread.
 */
void checkpoint_freed(struct checkpoint *c);

uint64_t checkpoint_durable_index(const struct checkpoint *c); /* any thread */

/* How many checkpoints a reader of an old state has kept from completing. Any thread. */
uint64_t checkpoint_blocked_count(const struct checkpoint *c);

/* Reads the write-ahead log into the page cache. Any thread that may wait. */
void checkpoint_prefetch(struct checkpoint *c);

/*
 * A successor will take over. From now on the apply thread waits for no checkpoint, and one that
 * has much to move ends with -ECANCELED. Any thread.
 */
void checkpoint_leave(struct checkpoint *c);

/* Whether a predecessor's log is still being moved. Any thread. */
bool checkpoint_has_inherited(const struct checkpoint *c);

/* A last checkpoint, and the end of the thread. False: the log is left to the successor. */
bool checkpoint_close(struct checkpoint *c);

#endif
