/* SPDX-License-Identifier: MIT */
/*
 * pace.h - how much is copied at once, so that no writer waits for it.
 *
 * A whole state moves over this node's disk in pieces: each one is synced, so that no heap of dirty
 * pages stands before the log's next sync, and then the disk is left to others for as long as the
 * piece took.
 *
 * That still slows the log's syncs that meet a piece. A checkpoint comes every few thousand writes,
 * often enough to set their 99th percentile, so it starts gently: smaller pieces, longer rests.
 */
#ifndef RAFTFS_STORE_SQLITE_PACE_H
#define RAFTFS_STORE_SQLITE_PACE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { PACE_PIECE_BYTES = 512 * 1024, PACE_URGENT_PIECE_BYTES = 2 * 1024 * 1024 };

/* Any thread may change it while a copy runs. */
struct pace {
    atomic_bool gentle;
    atomic_bool urgent; /* other work goes at the rate of the copy: large pieces and no rest */
    atomic_bool hurry;  /* the copy holds up other work: no pieces and no rest */
};

int pace_piece_bytes(const struct pace *pace);

/* Rests as long as it is since then. */
void pace_rest(uint64_t since_us);

/* The same, but longer if the pace is gentle, and not at all if it is urgent. */
void pace_rest_at(const struct pace *pace, uint64_t since_us);

/*
 * Writes what is dirty of the file's first bytes to its disk in such pieces, so that little is left
 * for the sync that is to follow; not to the end once `hurry` is set.
 *
 * That sync reports any error. Linux reports one once for each open(2), and waiting here consumes
 * it: so the sync must use another descriptor, which was opened before this call.
 */
void pace_write_back(int fd, int64_t bytes, const struct pace *pace);

/* The same for one piece at *at, which is moved to its end. False: it has failed. */
bool pace_write_back_piece(int fd, int64_t *at, const struct pace *pace);

#endif
