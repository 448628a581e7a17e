/* SPDX-License-Identifier: MIT */
/*
 * batch.h - reads one scope. Concurrent reads of single keys share a transaction.
 *
 * A transaction costs six FUSE requests, whatever it reads. So while two are running, further reads
 * of single keys coalesce in a *batch*, which runs when one of them ends. A batch admits no read
 * once it has begun, so each is as current as if it had run alone.
 *
 * One key must not fail or hold up the others, as a symbolic link or a rewrite would. If a batch
 * fails, each of its reads is repeated alone. If it is slow, one at a time leaves it and reads
 * alone, and the others follow only if that overtakes the batch: under overload it would just add
 * work.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_BATCH_H
#define RAFTFS_HTTP_CONSUL_BATCH_H

#include "http/consul/readout.h"

/* All zero: none. */
struct reading {
    struct batch *batch;
    const struct section *section;
    uint64_t index; /* the last log entry that it has seen */
};

/* Checks the keys' holders too (holders.h). Returns a refusal, or status 0. In either case,
 * batch_release() follows. */
struct reply batch_read(struct reading *reading, const struct scope *scope,
                        enum readout_detail detail, bool stale);

void batch_release(struct reading *reading);

#endif
