/* SPDX-License-Identifier: MIT */
/*
 * predict.h - what a command will do to a volume that no other node can change.
 *
 * A *prediction* runs the command's own rule (apply/apply.h) on a draft (tables/draft.h), so no
 * rule is written twice. Only success is predicted. An accepted prediction is *pending* under a
 * number, and shows in queries (overlay.h) until that number is *retired* or dropped. A *predictor*
 * has the pending changes of one volume.
 *
 * These are left to the rules, because their result or their attributes could differ later:
 *
 *     an inode with extended attributes   it may expire, or have or hand down an ACL
 *     an inode without a name             it goes when its rewrite ends, which the leader can cause
 *     if_version on a pending inode       the log decides versions
 *     a lease, an end, COMMAND_FOLLOWS    they depend on the session's other commands
 *     punched holes, or very many holes   st_blocks would take all of the file's rows
 *     growth that might exceed a quota    pending removals are not counted
 *
 * The caller guarantees the rest. It has the accepted commands applied in their order, with
 * `time_ns` as their stamp, and no other change of the volume while any is pending. A claim among
 * them is never queued behind another session's (apply/rewrites.h).
 *
 * Two attributes are estimates until the change is retired: `version` is a lower bound, with
 * `ordinal` 0, and `rewriting` misses ends by the leader. Never put that version into a command.
 *
 * Thread: one for all predictors of a store, the loop's. Under store_never_wait() nothing here
 * waits for the disk.
 */
#ifndef RAFTFS_STORE_PREDICT_PREDICT_H
#define RAFTFS_STORE_PREDICT_PREDICT_H

#include "store/apply/command.h"
#include "store/types.h"

struct predictor;
struct store;

struct prediction {
    struct store_attr attr;   /* as store_result's; of END_REWRITE the file's, if it has a name */
    uint64_t offset;          /* likewise */
    struct store_attr before; /* that inode before the command; ino 0: it is new */
    uint64_t unlinked; /* the inode that a removal or a replacement takes a name from, or 0 */
};

/* A volume has at most one. Closing drops what is pending, and must precede store_close(). */
struct predictor *predictor_open(struct store *store, uint32_t volume);
void predictor_close(struct predictor *predictor);

/*
 * Changes nothing that a query sees. The command needs its `session`, and its stamp in `time_ns`.
 * `row` is the volume's, and counts at least all changes that are not pending.
 *
 * False: the command is not predicted. That is also the answer if a row that it needs is not in
 * memory; applying the command in the usual way then reads it.
 */
bool predictor_try(struct predictor *predictor, const struct command *c,
                   const struct store_volume *row, struct prediction *prediction);

/*
 * Makes the last prediction pending. No other call on this predictor may come between the two, and
 * the command's names must still be valid. Numbers are above 0, and grow.
 */
void predictor_accept(struct predictor *predictor, uint64_t number);

/*
 * The changes up to `number` are applied, and visible to queries. Each inode whose last pending
 * change is among them is compared with what that change made of it. False: one differs, which is
 * logged; a test build aborts. They are retired either way.
 */
bool predictor_retire(struct predictor *predictor, uint64_t number);

/* Forgets all pending changes, which may or may not have been applied. */
void predictor_drop(struct predictor *predictor);

#endif
