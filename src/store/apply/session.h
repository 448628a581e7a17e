/* SPDX-License-Identifier: MIT */
/*
 * session.h - exactly once: a command that was sent twice is applied once.
 *
 * A session is one boot of one data directory. Its commands are numbered; the result of each is
 * kept until a later command says that nobody waits for it any more.
 *
 * A client's credential takes the place of a data directory (store/volumes.h). When its session
 * ends, its locks last until the lease does: the machine that had it may be partitioned, and still
 * running.
 */
#ifndef RAFTFS_STORE_APPLY_SESSION_H
#define RAFTFS_STORE_APPLY_SESSION_H

#include "store/apply/command.h"
#include "store/apply/session_table.h"
#include "store/tables/tree.h"

/* COMMAND_SESSION: opens the session and ends those of earlier boots. A negative errno or 0. */
int session_open(struct txn *t, const struct command *command, struct store_result *result);

/*
 * Ends those of nodes that this configuration lacks. Their locks and ephemeral files stay until the
 * leader ends the lock lease, on which processes of such a node may still rely.
 */
void session_end_removed(struct txn *t, const struct store_entry *config);

/* The same for the session of a credential, if it has one. */
void session_revoke(struct txn *t, uint64_t credential);

/* The volume of the session's credential; 0: it is a member's, or there is no such session. */
uint32_t session_volume(struct txn *t, uint64_t session);

/* Ends all of them. */
void session_end_all(struct txn *t);

/*
 * Whether the command is to be applied now. If not, `result` holds what it came to before, or seq 0
 * (nobody waits for it), or -EROFS (its session has ended; nothing happened).
 */
bool session_admit(struct txn *t, const struct command *command, struct store_result *result);

/* Whether all commands from an admitted one's lowest_awaited up to it are known to be applied. */
bool session_is_in_order(struct txn *t, const struct command *command);

/* Keeps the result of a command that was admitted. */
void session_record(struct txn *t, const struct store_result *result);

#endif
