/* SPDX-License-Identifier: MIT */
/*
 * pacing.h - slows large writes down while small changes wait behind them.
 *
 * A large command is charged its time in flight (base/bulk.h). A transaction pays that in its
 * admission (special/txn_admission.h). A write pays by returning later: the mount has one debt, and
 * holds the replies to all large writes until that is paid, by as much time again. So the writers
 * pause together, and the small changes have the cluster to themselves for half of the time.
 *
 * It is the reply that waits, and not the command, so commands keep their order and a deferred
 * truncation is still committed with its first write.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_PACING_H
#define RAFTFS_FUSE_REQUEST_PACING_H

#include "base/bulk.h"

struct mount;
struct request;

/* A mount's; all zero at first. */
struct pacing {
    struct bulk_meter meter;
    uint64_t paid_us; /* when the debt will be */
};

/* A large command that was submitted at sent_us is applied. Returns its charge. */
uint64_t pacing_charge(struct mount *m, uint64_t sent_us);

/* Adds r->flight_charge_us to the debt, and answers the write within most_ms. */
void pacing_reply_written(struct request *r, uint64_t most_ms);

#endif
