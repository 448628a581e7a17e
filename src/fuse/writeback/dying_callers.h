/* SPDX-License-Identifier: MIT */
/*
 * dying_callers.h - lets a process end while its requests wait out an outage, however long the
 * timeout is.
 *
 * A fatal signal cancels most requests (request/request.h). That leaves those for which the kernel
 * sends no interrupt, and those that must be finished for others' sake. A timer watches them. Once
 * one has waited longer than an election takes, and its process is *ending*:
 *
 *     FLUSH, lock calls   are *detached*: the kernel gets its answer, and the request runs on. So
 *                         an unlock still follows all that was changed under the lock.
 *     writeback           is *acknowledged*: its bytes are retained until they are committed
 *                         (failed_pages.h). An error would lose them, and reach others too.
 *     AIO                 is cancelled, if the process was killed.
 *
 * The kernel closes no descriptor of a file during its writeback. So that is also acknowledged for
 * a killed process that only has the file open.
 *
 * A process is ending if it was killed, or if it exits while no leader is known. The kernel
 * discards a SIGKILL for a process that exits already, so there would be no later sign.
 *
 * RELEASE waits for its handle's detached requests, and lock calls wait for those of their file.
 * Counterexample: the kernel gives the dead process's owner ID to a new one, whose lock the
 * detached FLUSH would then release.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_WRITEBACK_DYING_CALLERS_H
#define RAFTFS_FUSE_WRITEBACK_DYING_CALLERS_H

#include <stdint.h>

#include "base/list.h"
#include "fuse/lock/release_order.h"
#include "fuse/request/timer.h"

struct handle;
struct request;

/* A mount's. */
struct dying_callers {
    struct timer poll;
    bool is_searching;      /* for the processes behind writeback and AIO */
    uint64_t awaited_index; /* the next to be applied when a process was last let go; or 0 */
    uint32_t detached;
    struct list behind; /* waiters for the end of one of those */
    struct timer resume;
};

/* A FLUSH, a lock call or a WRITE has arrived. */
void dying_callers_watch(struct request *r);

/* A gate: a lock call waits for the detached requests of its file. */
bool dying_callers_hold_lock(struct request *r);

/* Whether a detached request uses it. Its RELEASE is then delayed, and resumed later. */
bool dying_callers_awaits_handle(const struct handle *handle);
void dying_callers_delay_release(struct request *r);

/*
 * For an inquiry: whether the process or an ancestor may work under a lock, which is held through
 * `locked`. The unlock then waits for its acknowledged pages. Unknown counts as no.
 */
enum answer dying_callers_works_under(struct process_table *t, pid_t process,
                                      const struct shared_handle *locked,
                                      const struct release_order *holders);

#endif
