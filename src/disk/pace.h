/* SPDX-License-Identifier: MIT */
/*
 * pace.h - background writes work, then rest, so that no writer waits for them.
 *
 * A sync of the Raft log waits for all that the disk was given before it. So a whole state moves in
 * pieces, each of them synced. If the log was written around that time, the disk is then left to it
 * for as long as the piece took. Pieces are large only on a fast disk whose log is idle.
 *
 * That still slows the syncs that meet a piece. Checkpoints and zeroing the next segment come often
 * enough to double the 99th percentile of writes, so they start gently: small pieces, long rests.
 */
#ifndef RAFTFS_DISK_PACE_H
#define RAFTFS_DISK_PACE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    PACE_PIECE_BYTES = 512 * 1024,
    PACE_LARGE_PIECE_BYTES = 2 * 1024 * 1024,
    GENTLE_PIECE_BYTES = 128 * 1024,
    GENTLE_REST_FACTOR = 10,
    GENTLE_MAX_REST_US = 10 * 1000, /* the work may have become urgent meanwhile */
};

/* Any thread may change it while a copy runs. */
struct pace {
    atomic_bool gentle;
    atomic_bool urgent; /* other work goes at the rate of the copy: large pieces and no rest */
    atomic_bool hurry;  /* the copy holds up other work: no pieces and no rest */
};

extern const struct pace pace_steady, pace_gentle;

/* When this process last wrote its Raft log; UINT64_MAX while it does. */
extern _Atomic(uint64_t) pace_log_written_us;

int pace_piece_bytes(const struct pace *pace);

/* Call it after a piece whose write began at `since_us`. */
void pace_rest(const struct pace *pace, uint64_t since_us);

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
