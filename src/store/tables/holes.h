/* SPDX-License-Identifier: MIT */
/*
 * holes.h - gives the disk back what store.db does not need.
 *
 * SQLite never makes a database smaller: pages that are freed go on its free list and are used
 * again. On the disk they are given back as holes in the file. It keeps its size, as `ls -l` shows
 * it, and takes as much room as it has content.
 *
 * Only pages that SQLite never reads before it has written them are given back: the leaves of the
 * free list, whose numbers stand in its trunk pages. So no page that is read is ever a hole, and
 * the checksums of vfs.h need no exception.
 *
 * The list is read from the file itself, which is right at one time only: the write-ahead log has
 * been copied into it whole, and nothing is copied until this is done. Whatever the writer commits
 * meanwhile is in that log. Then nobody reads an older state, in which such a page had content
 * (SQLite had waited for those readers), and no crash brings one back (the log was synced first).
 *
 * Where the file system has no holes the pages are kept, and only SQLite can use them again.
 */
#ifndef RAFTFS_STORE_HOLES_H
#define RAFTFS_STORE_HOLES_H

#include <stdatomic.h>
#include <stdbool.h>

/*
 * btrfs frees an extent only when all of it is a hole. A trunk page stays in every 4 MiB of free
 * pages, so extents must be much smaller than that.
 */
bool holes_need_small_extents(int fd);

/* Whether it is worth the work; any time, since a wrong answer does no harm. */
bool holes_are_due(int fd);

/*
 * Makes them, in pieces, until *stop is set. 0, -EAGAIN if it was, or another negative errno:
 * -EOPNOTSUPP from file systems without holes. Nothing is lost by an error.
 */
int holes_make(int fd, const atomic_bool *stop);

#endif
