/* SPDX-License-Identifier: MIT */
/*
 * orphans.h - files that are gone from the replicated tree, but open on this node.
 *
 * An orphan lives in this node's memory; see orphan_data.h and orphan_xattrs.h. It goes with the
 * last local handle, or with the process: its rows are garbage from the moment on at which the file
 * left the tree, so the next start frees them.
 *
 * Writes to orphans fill this node's disk alone, unseen by the cluster's flow control. So they fail
 * with -ENOSPC long before the node could stall (disk/space.h). And the orphans of one volume that
 * were written to may together be as large as its quota; beyond that, -EDQUOT.
 *
 * Threads: orphans with content are added by the thread that applies; the rest is any thread's. No
 * I/O is done under the lock of the table, so a thread that never waits may ask for attributes; to
 * read, change or free an orphan's content is for others, who wait only for those that are at the
 * same one.
 */
#ifndef RAFTFS_STORE_ORPHANS_H
#define RAFTFS_STORE_ORPHANS_H

#include "store/apply/command.h"
#include "store/tables/tree.h"
#include "store/types.h"

struct orphans;

/* Makes DIR/orphans. Empties it, unless a handover has its files. 0 or a negative errno. */
int orphans_open(struct orphans **out, const char *dir, const struct handover *handover);

/* The private files belong to the successor from now on; only orphans_close() may follow. */
void orphans_save(struct orphans *o, struct handover *h);
void orphans_close(struct orphans *o);

/*
 * `inode` is about to leave the tree that `sql` shows. From now on the orphan is found, and its
 * rows stay where they are until it is released.
 */
void orphans_add(struct orphans *o, struct sql *sql, const struct inode *inode, int64_t ctime_ns);

/*
 * The same, but the rows are about to go, as those of all other orphans are: their content is
 * copied first. An orphan whose content cannot be copied (the disk is full) is dropped, and reads
 * as ESTALE.
 */
void orphans_add_moved(struct orphans *o, struct sql *sql, const struct inode *inode,
                       int64_t ctime_ns);
void orphans_move_all(struct orphans *o, struct sql *sql);

/*
 * The file has expired rather than been removed. If it is an orphan, its content cannot be changed
 * (-ESTALE): its writer believes that it keeps the key alive.
 */
void orphans_note_expired(struct orphans *o, uint64_t ino);

/* Its block of orphan_xattrs.h as a new reference. NULL: it has none, or is no orphan. */
struct buf *orphans_xattrs(struct orphans *o, uint64_t ino);

/* Whether an orphan needs the rows of this inode number. */
bool orphans_need_rows(struct orphans *o, uint64_t ino);

/* NULL has none. */
bool orphans_getattr(struct orphans *o, uint64_t ino, struct store_attr *attr);

/* As the functions of store.h with these names; `sql` is within a transaction. */
int orphans_read(struct orphans *o, struct sql *sql, uint64_t ino, uint64_t offset, size_t bytes,
                 void *out, size_t *got, struct store_attr *attr);
int orphans_apply(struct orphans *o, struct sql *sql, const struct command *c,
                  struct store_attr *attr);
void orphans_mark(struct orphans *o, uint64_t ino, bool marked);
void orphans_release(struct orphans *o, uint64_t ino);

#endif
