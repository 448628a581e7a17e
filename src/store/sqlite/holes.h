/* SPDX-License-Identifier: MIT */
/*
 * holes.h - returns the free pages of store.db to the filesystem by punching holes.
 *
 * SQLite does not shrink the database: freed pages go on its freelist for reuse. Punching them out
 * leaves the file's size (`ls -l`) unchanged, but it occupies only as much disk as it has content.
 *
 * Only freelist leaf pages are punched, whose numbers are in the trunk pages. SQLite never reads
 * one before writing it. So no page that is read is a hole, and the checksums of vfs.h need no
 * exception.
 *
 * The freelist is read from the file itself. That is correct only after the whole write-ahead log
 * has been checkpointed, and before the next checkpoint; what the writer commits meanwhile is in
 * that log. At that time no reader sees an older state in which such a page had content (SQLite has
 * waited for them), and no crash can bring one back (the log was synced first).
 *
 * If the filesystem does not support holes, the pages stay allocated for SQLite to reuse.
 */
#ifndef RAFTFS_STORE_HOLES_H
#define RAFTFS_STORE_HOLES_H

#include <stdatomic.h>

/*
 * btrfs frees an extent only when all of it is a hole. A trunk page stays in every 4 MiB of free
 * pages, so extents must be much smaller than that.
 */
bool holes_need_small_extents(int fd);

/* Whether punching is worthwhile. May be called at any time: a wrong answer does no harm. */
bool holes_are_due(int fd);

/*
 * Punches holes, in pieces, until *stop is set. 0; -EAGAIN if it was stopped; or another negative
 * errno, such as -EOPNOTSUPP from a filesystem without holes. An error loses no data.
 */
int holes_make(int fd, const atomic_bool *stop);

#endif
