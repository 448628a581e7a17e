/* SPDX-License-Identifier: MIT */
/*
 * failed_pages.h - a failed writeback does not undo the stores of a lock's holder.
 *
 * The kernel marks a page clean whether or not its WRITE succeeds, and may drop it at any time. The
 * mapping would then show older bytes, and a program that keeps shared state there, as SQLite and
 * LMDB do, would overwrite its own commits. msync(2) must still fail (file/writeback_errors.h).
 * So if a holder may map the file (mappers.h), the bytes are *retained*, and count as a dirty page:
 *
 *  1. This node's READs get them, except in .raft/local.
 *  2. A later change on this node supersedes them, and so does a truncation on any node.
 *  3. They are committed as soon as the cluster accepts them. FSYNC waits for that, and so does a
 *     call that releases or weakens such a lock. Shared memory (pages/mappings.h) is no
 *     other node's concern until its last lock is released.
 *  4. Otherwise they are dropped, and those holders lose their locks and are fenced
 *     (fence/fence.h) before they can see the older bytes. The node's other locks stay.
 *
 * Bytes are dropped if the cluster refuses them at an unlock, which must work on a full disk; in an
 * outage the UNLOCK waits instead. They are dropped once the lock lease has ended, one of those
 * locks was taken, or a fenced or suspect process (fence/resend_rules.h) may have stored to their
 * pages, since they must never be committed then. And beyond RETAINED_MAX_BYTES the file that has
 * the most loses them, so that it cannot evict small ones.
 *
 * A commit must not overtake a change that supersedes its bytes, nor be overtaken by one. So it
 * runs in rounds of about 1 MiB, for each of which the mount's other changes of content are
 * paused (file/submit.h). A WRITE that has timed out needs no care: its bytes are retained too, and
 * it never lands after a later change (backend.h).
 *
 * A WRITE that an ending process waits for is acknowledged instead (dying_callers.h). Its bytes
 * are retained with or without a lock, and precede every unlock. No msync(2) has failed for them,
 * so all who may map the file are fenced if they are dropped. Their process is gone before
 * mappers.h can find its locks, so they come with their *guards*: the files under whose locks they
 * may have been stored. They are dropped if one of those is taken.
 *
 * A stop commits the bytes if it can. A restart in place is refused while that fails.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_WRITEBACK_FAILED_PAGES_H
#define RAFTFS_FUSE_WRITEBACK_FAILED_PAGES_H

#include <stdint.h>

#include "base/list.h"
#include "fuse/request/timer.h"
#include "fuse/request/waiter.h"

struct buf;
struct command;
struct handle;
struct inode;
struct mount;
struct request;
struct retained_file;
struct store_result;

enum { RETAINED_MAX_BYTES = 64 << 20 };

/* Unless it is idle, it counts as running (mount_state.h). */
enum failed_pages_state {
    RETAINED_IDLE,    /* the timer runs if there are files */
    RETAINED_DUE,     /* a round begins when the timer expires */
    RETAINED_PAUSING, /* for a scan of the fence, or for changes in flight */
    RETAINED_SENDING,
};

/* A mount's. */
struct failed_pages {
    struct list files;
    size_t memory_bytes;
    uint64_t removals; /* how often bytes have ceased to be retained */
    enum failed_pages_state state;
    struct timer timer;
    uint32_t retry_s; /* from a failed round to the next */
    uint32_t idle_s;
    bool has_warned; /* since there are files */
    int error;       /* of the last writeback or round that has failed */

    /* The round. */
    struct waiter pause;
    struct retained_file *file;
    struct list waiters;
    uint64_t end;        /* it sends all of the file's bytes before this offset */
    uint32_t unanswered; /* commands */
    int status;
};

void failed_pages_init(struct failed_pages *retained);

/* ---- Writeback ---- */

/* A WRITE of dirty pages has arrived. */
void failed_pages_watch(struct request *r);

/* It has failed with r->status. Its bytes are retained, or else its pages are invalidated. */
void failed_pages_retain(struct request *r);

/* Ends one that waits for the cluster, and retains its bytes; there must be room for them. */
bool failed_pages_has_room(const struct request *r);
void failed_pages_acknowledge(struct request *r, const uint64_t *guards, size_t count);

/* ---- Rules 1 and 2 ---- */

/* Whether the request's file has retained bytes that it has to see. */
bool failed_pages_concerns(const struct request *r);

/*
 * Puts them over the content that a query has read into r->out. False: bytes that it has missed may
 * be gone by now, so it has to read again. `removals` is the mount's count from before the query.
 */
bool failed_pages_read(struct request *r, uint64_t removals);

/* A change of content has succeeded (request/hooks.h). */
void failed_pages_supersede(struct mount *m, const struct buf *command,
                            const struct store_result *result);

/* ---- Rules 3 and 4 ---- */

/*
 * True: retained bytes of the file *ino may have to precede this UNLOCK or LOCK. `waiter` is
 * resumed later, with 0 to ask again or with the error of their commit.
 */
bool failed_pages_await(struct mount *m, const struct command *lock, struct waiter *waiter,
                        uint64_t *ino);

/* The same as a gate for FSYNC, which fails with that error. */
bool failed_pages_hold(struct request *r);

/* The handle releases a lock and stays open. It is fenced if the bytes of now are dropped. */
void failed_pages_note_unlock(struct handle *handle);

/* Rule 4, if there are any. `why` completes "they are lost because". */
void failed_pages_drop(struct inode *inode, const char *why);
void failed_pages_drop_all(struct mount *m, const char *why);

/* The locks of that file were taken, and the lease goes on. */
void failed_pages_note_taken(struct mount *m, uint64_t ino);

/* Begins to commit all of them now. A mount that is leaving drops those for which that fails. */
void failed_pages_commit_all(struct mount *m);

/* The error for which bytes are still retained, once no commit is running; or 0. */
int failed_pages_error(const struct mount *m);

#endif
