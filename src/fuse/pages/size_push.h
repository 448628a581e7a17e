/* SPDX-License-Identifier: MIT */
/*
 * size_push.h - gives the kernel the size of an open file as soon as another node has extended it.
 *
 * Some calls use the size in the kernel's inode, and send no request that could correct it first:
 * RWF_APPEND writes there, the offset after an append counts from there, and AIO, io_uring and page
 * faults end there. So a *push* raises it with FUSE_NOTIFY_STORE. Nothing waits for that. A lock
 * call or a GETATTR still settles the size itself, and only those can lower it (size_refresh.h).
 *
 * A file is due for a push after such a change. It has one push at a time, which reads the size
 * when it runs, so all changes until then cost one notification.
 *
 * A push must not undo a truncation that the kernel has seen and the store lacks. So:
 *
 *  1. None begins during a SETATTR or an OPEN with O_TRUNC, while a truncation is deferred or may
 *     be buffered, or while the store repeats its log after a crash.
 *  2. Those requests cancel a push, or wait for it if it is in the kernel. But if the file has
 *     cached pages, the push may wait for a writeback that SETATTR blocks. The file is then
 *     unsettled instead.
 *  3. Their answers set the kernel's size, and may predate a change. The file is then due again.
 *  4. The caller's thread sets that size only when it runs again, which no request shows. So for a
 *     second after such an answer, the pushes of other nodes' changes are repeated.
 *
 * A push also discards the answers on their way. So none begins during a GETATTR that may bring a
 * new mode or owner, or the kernel would never learn them beside a busy appender.
 *
 * Thread: the loop's, unless stated.
 */
#ifndef RAFTFS_FUSE_PAGES_SIZE_PUSH_H
#define RAFTFS_FUSE_PAGES_SIZE_PUSH_H

#include <stdint.h>

#include "base/inbox.h"
#include "base/list.h"
#include "fuse/request/timer.h"

struct inode;
struct mount;
struct request;
struct store_change;

/* A mount's. */
struct size_pushes {
    struct list due; /* inodes; under mount->files->open_lock */
    struct inbox_item wake;
    bool is_waking;      /* `wake` is in the inbox; under the notifier's lock */
    struct timer retry;  /* while it runs, no push begins */
    struct list doubted; /* inodes, by rule 4; under mount->files->open_lock */
    struct timer repeat; /* makes those due */
};

/* These changes are visible. The applying thread. */
void size_push_note_changes(struct mount *m, const struct store_change *items, uint32_t count);

/* All open files are due. Any thread. */
void size_push_all(struct mount *m);

/* The file is due: now, or once a caller has had time to take an outdated answer in. */
void size_push_now(struct inode *inode);
void size_push_later(struct inode *inode);

/*
 * Whether the first open of a file may have left the kernel a size from its cache, which predates
 * another node's change.
 */
[[nodiscard]] bool size_push_take_missed(const struct request *r);

/* If so, it is due for the size that the open has found. That push drops no page. */
void size_push_missed(struct inode *inode, uint64_t bytes);

/* Rule 4: an answer that sets the kernel's size is about to be sent. */
void size_push_note_answer(struct inode *inode);

/* Rule 2: a gate, for a SETATTR or an OPEN with O_TRUNC. */
bool size_push_hold(struct request *r);

/* Raises the kernel's size. It may wait for the lock of the last page. The thread "sizes". */
void size_push_send(struct mount *m, uint64_t nodeid, uint64_t bytes);

#endif
