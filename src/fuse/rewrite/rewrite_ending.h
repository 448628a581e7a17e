/* SPDX-License-Identifier: MIT */
/*
 * rewrite_ending.h - getting the end of a rewrite into the log (store/apply/rewrites.h).
 *
 * A command of its own would double the cost of `echo v > key`. So an end is delayed, and
 * piggybacked on the next change of this node, whatever that is. Requests that arrive may lead to
 * one, and so may the answer to a change that is in flight. So it is sent alone once the mount has
 * had neither for a moment, or after 4 ms; the other delayed ends are then piggybacked on it.
 *
 * No change overtakes an end, because a local client shows a file only from its end on
 * (store/replica/withhold.h). A change carries all delayed ends. Those that do not fit into it
 * and those that have failed are sent just before it.
 * The leader may still refuse or lose the command that has an end. So a change *follows* the
 * earlier ends that are unconfirmed: the store refuses it if it comes too early (submit.h).
 *
 * An end is also sent alone if its carrier fails, as a write does on full disks.
 *
 * If that fails too, it is retried each second, unless the leader has ended the claim first. An end
 * keeps its inode, which tells this node's readers that the marked value is whole
 * (waiting_readers.h).
 *
 * The *discard* of a closed O_TMPFILE (store/apply/tmpfile.h) is an end too, but is not delayed.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_ENDING_H
#define RAFTFS_FUSE_REWRITE_ENDING_H

#include "base/list.h"
#include "formats/handover.h"
#include "fuse/request/timer.h"
#include "store/apply/command.h"

struct ending;
struct inode;
struct mount;

/* A mount's. */
struct endings {
    struct list delayed; /* oldest first */
    uint32_t count;      /* of them */
    struct timer timer;
    uint64_t requests; /* that the channel had read when the timer was started */
    struct list failed;
    struct list unconfirmed; /* all but discards, in any state; oldest first */
    uint64_t begun;          /* the number of the newest */
    struct timer retry;
    uint8_t encoded[COMMAND_MAX_ENDS * COMMAND_END_BYTES]; /* borrowed by the latest carrier */
    struct array suspended;                                /* of struct handover_ending */
};

void endings_init(struct endings *endings);

/* Ends the claims that this node has made on the inode until now. */
void rewrite_ending_begin(struct inode *inode);

/* Deletes the O_TMPFILE, unless it has got a name. */
void rewrite_ending_discard(struct inode *inode);

/*
 * Puts the delayed ends into a command that is encoded next, and returns them for
 * rewrite_ending_note_carrier(); NULL if there are none.
 */
struct ending *rewrite_ending_piggyback(struct mount *m, struct command *command);

/*
 * Whether a change needs COMMAND_FOLLOWS, and may have it. It was asked for when endings.begun was
 * `begun`, and has `carried` from rewrite_ending_piggyback().
 */
bool rewrite_ending_precedes(const struct mount *m, uint64_t begun, const struct ending *carried);

/* Sends those that have failed, ahead of a change that has been held up. */
void rewrite_ending_resend_failed(struct mount *m);

/* As the timer does: sends the ends if one is too old at that time, or if it is quiet. */
void rewrite_ending_send_overdue(struct mount *m, uint64_t now_us);

/* The outcome of their carrier: 0 if it was applied, whatever the result. NULL is allowed. */
void rewrite_ending_note_carrier(struct ending *carried, int status);

/* At unmount: leaves the ends that have failed to the leader. */
void rewrite_ending_drop_failed(struct mount *m);

/* A successor retries them: the leader ends no stream while its node lives. */
void rewrite_ending_suspend(struct mount *m);
void rewrite_ending_save_all(struct mount *m, struct handover *h);
void rewrite_ending_restore_all(struct mount *m, const struct handover *h);

#endif
