/* SPDX-License-Identifier: MIT */
/*
 * command_delivery.h - sends the lock commands that must not fail, until they land.
 *
 * A *delivery* is an UNLOCK, a CANCEL_WAIT or an END_LEASE. It is retried every second until it is
 * applied, or the mount ends; full disks refuse none of them. Until then its owner gets no new lock
 * on that file, because the old UNLOCK could release it. The end of the lock lease replaces no
 * UNLOCK: a LOCK that has timed out can land afterwards, in a new lease.
 *
 * Each try of an UNLOCK first waits for its holders' changes (release_wait.h).
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_COMMAND_DELIVERY_H
#define RAFTFS_FUSE_LOCK_COMMAND_DELIVERY_H

#include "fuse/lock/lock_owner.h"
#include "fuse/lock/lock_request.h"

void command_delivery_send(struct mount *m, const struct command *command);

/*
 * `o` is the owner as it was until now, or NULL for a waiter. `r` is answered after the first try,
 * or is NULL.
 */
void command_delivery_send_unlock(struct mount *m, const struct command *command,
                                  const struct lock_owner *o, struct request *r);

/* Whether a holder's UNLOCK has not landed yet. */
bool command_delivery_has_release(const struct mount *m);

/* The mount begins to doubt its lease: calls resend_rules_note_release() for those. */
void command_delivery_note_releases(struct mount *m);

/* The state of an earlier UNLOCK that could also release l->lock, if that were taken now. */
enum unlock_state { UNLOCK_LANDED, UNLOCK_SENT, UNLOCK_FAILED };
enum unlock_state command_delivery_last_unlock(const struct lock_request *l);

/* Resends a failed UNLOCK now, since the quorum may be back. */
void command_delivery_retry_unlock(const struct lock_request *l);

/* A gate: GETLK waits for an earlier UNLOCK of the file that close(2) has not waited for. */
bool command_delivery_hold_test(struct request *r);

/* Those that a successor has to send. */
void command_delivery_list(const struct mount *m,
                           void (*each)(const struct command *command,
                                        const struct release_order *released, void *ctx),
                           void *ctx);

/* Sends one of those. In both, `released` is NULL unless the command ends a lock that was held. */
void command_delivery_resume(struct mount *m, const struct command *command,
                             const struct release_order *released);

void command_delivery_free_all(struct mount *m);

#endif
