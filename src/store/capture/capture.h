/* SPDX-License-Identifier: MIT */
/*
 * capture.h - turns what the rules do into records (record.h), for this node's history.
 *
 *     rules, change_set.c -> capture -> store_options.captured -> node/history/recorder.h
 *
 * A record has the path of the moment, and the versions before and after. Content that stands in
 * the inode's row is at hand, and goes into the record. Larger content is read only when it is
 * about to be destroyed: until then the tree has it.
 *
 * A write names only an inode. Its names come from the index on disk (tables/inode_names.h),
 * through a cache. A change whose names cannot be found is recorded as a gap.
 *
 * Capturing changes no replicated row and no result. A read of its own may fail the transaction,
 * which is then repeated without it (capture_excuses()).
 *
 * Functions that take a transaction do nothing if it has no change set, or that has no capture.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_CAPTURE_CAPTURE_H
#define RAFTFS_STORE_CAPTURE_CAPTURE_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

struct capture;

/* NULL if the options have no `captured`. They outlive it. */
struct capture *capture_open(const struct store_options *options);
void capture_close(struct capture *capture);

/* ---- Batches. Each accepts NULL ---- */

/* The entries from `first` to `last` are applied: hands their records over. */
void capture_deliver(struct capture *capture, uint64_t first, uint64_t last);

/* The transaction has failed, or a snapshot has replaced the tree. */
void capture_discard(struct capture *capture);

/* Whether the batch may have failed because of capturing. If so, its next attempt is a gap. */
bool capture_excuses(struct capture *capture);

/* Before each entry; `c` is NULL if it is no command. */
void capture_begin_entry(struct txn *t, const struct command *c);

/* For change_set_mark() and change_set_truncate(). */
size_t capture_mark(const struct txn *t);
void capture_truncate(struct txn *t, size_t mark);

/* ---- Rules ---- */

/* Of the transaction that is about to run; none has 0 bytes. Ignored below LEVEL_AUDIT. */
void capture_set_label(struct txn *t, const char *label, size_t bytes);

/* `c` is about to change the content or attributes of `inode`. It may still fail. */
void capture_prepare(struct txn *t, const struct command *c, const struct inode *inode);

/* It has succeeded. */
void capture_changed(struct txn *t, const struct inode *inode);

/* After the names have changed, and before an inode that has lost its last one is removed. */
void capture_name(struct txn *t, bool added, uint64_t dir, struct name name,
                  const struct inode *inode);
void capture_rename(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                    bool exchange);

/* The rule of FORGET_HISTORY and FORGET_VALUES, whose data is a record's path. No row changes. */
int capture_forget(struct txn *t, const struct command *c, struct store_result *r);

#endif
