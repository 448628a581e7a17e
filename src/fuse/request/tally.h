/* SPDX-License-Identifier: MIT */
/*
 * tally.h - how long the kernel's requests took, by operation, and how many the cluster failed.
 *
 * A request begins when the loop wakes up for it, and ends with its reply: the clock is read once a
 * request, and once each time that the loop finds some. FORGET, RELEASE and what is read of special
 * files are not counted.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TALLY_H
#define RAFTFS_FUSE_TALLY_H

#include "base/histogram.h"

enum { TALLY_OPCODES = 64 }; /* FUSE's own numbers, with some to come */

/* Those that say nothing of the request: it would have been right. */
enum tally_failure { TALLY_EIO, TALLY_ENOSPC, TALLY_EROFS, TALLY_ETIMEDOUT, TALLY_FAILURES };

struct tally {
    uint64_t woken_us;
    uint32_t opcode; /* of the request that is being read */
    struct histogram took[TALLY_OPCODES];
    uint64_t failures[TALLY_FAILURES];
    /* Written by the relay's thread (inotify/relay.h). */
    _Atomic(uint64_t) inotify_watches;
    _Atomic(uint64_t) inotify_replays;
    _Atomic(uint64_t) inotify_names_read;

    uint64_t rewrite_timeouts; /* rewrites that this mount has ended by time (file/rewrite.h) */
};

void tally_add(struct tally *tally, uint32_t opcode, uint64_t since_us);

/* A reply with this status, 0 or a negative errno. */
void tally_status(struct tally *tally, int status);

/* "lookup"; NULL: nothing that is counted has this number. */
const char *tally_operation_name(uint32_t opcode);

/* "EIO" */
const char *tally_failure_name(enum tally_failure failure);

#endif
