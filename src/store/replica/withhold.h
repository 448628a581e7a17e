/* SPDX-License-Identifier: MIT */
/*
 * withhold.h - lets a replica show the previous value of a file that is being rewritten.
 *
 * From the effect that would mark a file (apply/rewrites.h), its effects are *withheld*: stored in
 * the same transaction (tables/withheld.h) instead of being redone. When the mark is cleared the
 * file is *revealed*: they are redone, in order. So the tree is always what is to be shown, and
 * caches and events know nothing of all this. Of queries, only a linearizable transaction does
 * (store_read_transaction). The file is never seen marked.
 *
 * Its names and link count follow the volume meanwhile. So does the loss of a permission bit, in
 * its ACL too. Other attributes wait: a new owner, mode or ACL may be meant for the new value only.
 *
 * A file that is new, or was empty as after mktemp(1), has no value to show, so the names that it
 * gains are withheld too. Such a name keeps what it stood for, as a *stand-in*: a key that is
 * replaced by rename is never absent. A stand-in counts as a link.
 *
 * A change by the replica's own client reveals the file at once, marked as on a member. All files
 * are revealed before it opens a stand-in for writing, or its writes would go to a replaced file.
 *
 * The volume's row counts a withheld file among its marks.
 *
 * Thread: the one that applies. False: an effect does not fit the replica.
 */
#ifndef RAFTFS_STORE_REPLICA_WITHHOLD_H
#define RAFTFS_STORE_REPLICA_WITHHOLD_H

#include "store/replica/redo_effect.h"

/* `rest`: the record's further effects; NULL: no other file is to be withheld. */
bool withhold_or_redo(struct redo *p, const struct effect *e, const struct bytes_reader *rest);

/* Only while txn.withholds. Does nothing for a file that is not withheld. */
bool withhold_reveal(struct redo *p, uint64_t ino);

#endif
