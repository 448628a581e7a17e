/* SPDX-License-Identifier: MIT */
/*
 * scrub.h - recomputes the fingerprint from the rows and content, and compares it with the stored
 * one.
 *
 * Page checksums find what a disk has changed. A scrub also finds what they cannot: a lost write,
 * which leaves an old page with a valid checksum, and anything that went wrong before the checksum
 * was computed.
 *
 * One read transaction over a large store would keep the WAL from being checkpointed for hours. So
 * a scrub works in steps, each a short transaction over the next range of rows, while entries are
 * applied in between. The cursor is the end of the last range. Apply adds the changes that it makes
 * to rows before the cursor to store_state.scrubbed (tree_count_row()), so at any time
 *
 *     hashes of the ranges, as they were read + changes since = hashes of those rows now
 *
 * Tables and indexes that are not part of the fingerprint are then compared, row by row, with the
 * tables that they are derived from; each step sees both in one state. Each table says how
 * (tables/table.h).
 *
 * The last step adds the tables that stay small (sessions, locks, leases, rewrites) and compares.
 * Time is linear, memory is constant, and the caller may pause between steps for as long as it
 * likes. Garbage (tables/garbage.h) is not read. If a snapshot is installed, the scrub restarts.
 *
 * Threads: one at a time for each store; it waits for the disk and, briefly, for the writer.
 */
#ifndef RAFTFS_STORE_SCRUB_H
#define RAFTFS_STORE_SCRUB_H

#include <stdatomic.h>

#include "store/store.h"

enum {
    SCRUB_MORE = 1,
    SCRUB_STEP_ROWS = 4096, /* a few milliseconds */
};

/*
 * Starts a scrub or continues it, by about `rows` small rows or fewer large ones. SCRUB_MORE, with
 * an estimate in *percent. Anything else ends the scrub: 0, the store is sound; SCRUB_MISMATCH;
 * -EUCLEAN, a page is corrupt; -ENOSPC, content was evicted (snapshot/evict.h); another negative
 * errno.
 */
int store_scrub_step(struct store *store, uint32_t rows, unsigned *percent);

/* Ends the scrub that is in progress, if any. */
void store_scrub_cancel(struct store *store);

/*
 * Before the store is closed: a step ends early with -ECANCELED, now or later. A whole one can take
 * many seconds on a hard disk. Any thread.
 */
void store_scrub_interrupt(struct store *store);

/* Scrubs a snapshot file at full speed. As above; -ECANCELED once *cancel is set. Any thread. */
int scrub_snapshot(const char *path, const atomic_bool *cancel);

#endif
