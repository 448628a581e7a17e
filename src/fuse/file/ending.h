/* SPDX-License-Identifier: MIT */
/*
 * ending.h - getting the end of a rewrite into the log (store/apply/rewrites.h).
 *
 * A command of its own would double the cost of `echo v > key`. So an end *lingers*, and is
 * piggybacked on the next change of this node, whatever that is. Requests that arrive may lead to
 * one, and so may the answer to a change that is in flight. So it is sent alone once the mount has
 * had neither for a moment, or after 4 ms. Many writers take longer to reach their next changes, so
 * that limit grows with the number of lingering ends. Readers on other nodes wait meanwhile, so it
 * stops at 20 ms.
 *
 * An end is also sent alone if its carrier fails, as a write does on full disks.
 *
 * If that fails too, it is retried each second, unless the leader has ended the claim first. An end
 * keeps its inode, which tells this node's readers that the marked value is whole (readers.h).
 *
 * The *discard* of a closed O_TMPFILE (store/apply/tmpfile.h) is an end too, but does not linger.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_ENDING_H
#define RAFTFS_FUSE_ENDING_H

#include "base/handover.h"
#include "base/list.h"
#include "fuse/request/timer.h"
#include "store/apply/command.h"

struct ending;
struct inode;
struct mount;

/* A mount's. */
struct endings {
    struct list lingering; /* oldest first */
    uint32_t count;        /* of them */
    uint32_t peak;         /* the highest count since there were none */
    struct timer timer;
    uint64_t requests; /* that the channel had read when the timer was started */
    struct list failed;
    struct timer retry;
    struct array suspended; /* of struct handover_ending */
};

void endings_init(struct endings *endings);

/* Ends the claims that this node has made on the inode until now. */
void ending_begin(struct inode *inode);

/* Deletes the O_TMPFILE, unless it has got a name. */
void ending_discard(struct inode *inode);

/*
 * Puts a lingering end into a command that is about to be encoded; NULL if there is none. One of
 * the command's own inode goes first: it must not land after a new claim.
 */
struct ending *ending_piggyback(struct mount *m, struct command *command);

/* As the timer does: sends the ends alone that are too old at that time, or all if it is quiet. */
void ending_send_overdue(struct mount *m, uint64_t now_us);

/* What became of its carrier: 0 if it was applied, whatever the result. NULL is allowed. */
void ending_note_carrier(struct ending *ending, int status);

/* The mount goes: leaves the ends that have failed to the leader. */
void ending_drop_failed(struct mount *m);

/* A successor retries them: the leader ends no stream while its node lives. */
void ending_suspend(struct mount *m);
void ending_save_all(struct mount *m, struct handover *h);
void ending_restore_all(struct mount *m, const struct handover *h);

#endif
