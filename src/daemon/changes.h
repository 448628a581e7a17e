/* SPDX-License-Identifier: MIT */
/*
 * changes.h - this node's proposals, from the mount's request until they are applied here.
 *
 *     asked -> (a session, room in the window) -> sealed with a sequence number
 *           -> sent to the leader -> applied, which answers it
 *
 * A change is sent again whenever its last copy may have been lost (another leader or term, a
 * broken connection); the store applies it once all the same, by session and sequence number.
 * Copies that left this node are counted: with none, a failure is -EROFS (nothing happened), else
 * -ETIMEDOUT. One that is refused for want of room on disks fails at once with -ENOSPC, unless a
 * copy of it may be in some log; removals are sent apart, so that they pass.
 *
 * A change that was given up is no longer awaited, so the next one's lowest_awaited mark is above
 * it and the store will ignore it should it still arrive: it never lands after a later one.
 * A cancelled change need not be the oldest, so none is sealed until those before it have ended.
 * Counterexample: 5 waits, 6 is cancelled, and its holder's UNLOCK 7 gets the mark 5. A copy of 6
 * that was delayed would land under the next holder's lock.
 * A change with COMMAND_FOLLOWS that was asked for before then, but not yet sealed, may depend on
 * the one that was given up. It gets the mark 0, for which the store refuses it (rewrites.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_DAEMON_CHANGES_H
#define RAFTFS_DAEMON_CHANGES_H

#include "backend.h"
#include "daemon/contact.h"
#include "daemon/stall.h"
#include "raft/driver/driver.h"

struct changes;

struct changes *changes_init(struct contact *contact, uint64_t incarnation, uint64_t boot);
void changes_close(struct changes *changes);

/* For a restart in place, with nothing pending: the number of the next change. */
uint64_t changes_next_seq(const struct changes *changes);

/* Continues the predecessor's session, or with 0 opens it as usual. */
void changes_continue(struct changes *changes, uint64_t session, uint64_t next_seq);

/* It leaves with the next changes_pump(). */
void changes_submit(struct changes *changes, struct backend_change *change);
void changes_cancel(struct changes *changes, struct backend_change *change);
uint64_t changes_session(struct changes *changes);

/* Takes no more changes: they fail with -EROFS. */
void changes_refuse(struct changes *changes);

/* The same, and those that are pending fail now, as if they were overdue. */
void changes_abandon(struct changes *changes);

/* Takes changes again. */
void changes_accept(struct changes *changes);

/* Sends what can be sent; returns the time at which to call again, or UINT64_MAX. */
uint64_t changes_pump(struct changes *changes, struct raft_driver *driver, uint64_t now_us);

/* The same for a client, which has a session already and sends through a member. */
struct changes_sink {
    void *ctx;
    enum raft_driver_sent (*propose)(void *ctx, uint64_t seq, struct buf *const *payloads,
                                     uint32_t count);
    bool (*has_leader)(void *ctx);
};
uint64_t changes_pump_to(struct changes *changes, const struct changes_sink *sink, uint64_t now_us);

/* Fewer changes in flight than a member may have. */
void changes_limit_window(struct changes *changes, uint32_t count);

/* Whether changes_pump() would seal or send a change. */
bool changes_runnable(struct changes *changes, uint64_t now_us);

/* Another leader or term, or the leader's connection came or went: copies may be lost. */
void changes_resend(struct changes *changes);

/* The leader has appended, or refused, `count` changes from `seq` on. */
void changes_forwarded(struct changes *changes, uint64_t seq, uint32_t count,
                       enum raft_net_forward_status status, uint64_t now_us);

/* Fails what is overdue. */
void changes_expire(struct changes *changes, uint64_t now_us);

/* A command was applied. True if the session was opened by it. */
bool changes_applied(struct changes *changes, const struct store_result *result);

/* The command that awaits the result with this number; or NULL. */
const struct buf *changes_command(struct changes *changes, uint64_t seq);

bool changes_pending(struct changes *changes);
struct stall_sample changes_progress(struct changes *changes);

/* How long those took that were applied, from when they were asked for. */
const struct histogram *changes_took(const struct changes *changes);

#endif
