/* SPDX-License-Identifier: MIT */
/*
 * spool.h - the ledger's copy of a buffered volume's queue (buffer/queue.h).
 *
 * A *spool* is a stream of records in a chain of blocks. Its entry in the ledger's head says where
 * the stream starts and ends. A record is written beyond the end, which one store then moves, and
 * records are removed by one store to the start. So a kill at any instruction leaves whole records.
 * Nothing here makes a system call.
 *
 * The blocks are the table of carried directories. Only clients have those, and only members have
 * queues.
 *
 * A record is a struct spool_header and its data, without padding. This is a released format.
 *
 * Thread: one for all spools of a ledger.
 */
#ifndef RAFTFS_FUSE_KEEPER_SPOOL_H
#define RAFTFS_FUSE_KEEPER_SPOOL_H

#include <stdint.h>

#include "base/array.h"

struct ledger;
struct ledger_spool;

/* The most that all spools together may have, with their headers. */
enum { SPOOL_BYTES = 14 << 20 };

struct spool_header {
    uint64_t sum; /* XXH3 of the data, seeded with the volume, the delegation and the tag */
    uint32_t bytes;
    uint32_t tag; /* the writer's own */
};

/* Without a ledger it keeps nothing. */
struct spool {
    struct ledger *ledger;
    unsigned slot; /* below LEDGER_SPOOLS */
    uint32_t volume;
    uint64_t delegation;
};

void spool_append(const struct spool *spool, uint32_t tag, const void *data, uint32_t bytes);

/* Removes the oldest `count` records, whose data has `bytes` in all. */
void spool_remove(const struct spool *spool, uint64_t count, uint64_t bytes);

/*
 * Calls `each` for the records of a dead daemon's spool, oldest first. False: the spool is damaged,
 * or `each` has refused a record. Any content is safe to read.
 */
typedef bool spool_record_fn(void *ctx, uint32_t tag, const void *data, uint32_t bytes);
bool spool_read(const struct ledger *ledger, const struct ledger_spool *entry,
                spool_record_fn *each, void *ctx);

/* Logs that the changes in the ledger's spools will not be sent. False: it has none. */
bool spool_report_losses(const struct ledger *ledger, const char *why);

#endif
