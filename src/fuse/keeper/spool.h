/* SPDX-License-Identifier: MIT */
/*
 * spool.h - keeps a buffered volume's uncommitted changes through a crash of the daemon.
 *
 * A change of a buffered volume returns before it is committed, and waits in a queue in the
 * daemon's memory (buffer/queue.h). With -o linger, each is also copied to the ledger, the shared
 * memory that outlives the daemon (ledger.h). That copy of one queue is a *spool*. The queue
 * appends a record for each change, and removes the oldest once they are committed. After a crash,
 * the next daemon reads the rest and sends them.
 *
 * A spool is a stream of bytes in a linked list of blocks. Each record is a struct spool_header and
 * then its data, without padding, and may span blocks. This is a released format. A struct
 * ledger_spool has the stream's two ends:
 *
 *     | removed ... | record | record | being written ...
 *                   ^ start           ^ end
 *
 * The daemon may be killed at any instruction. So a record is written beyond `end` first, and one
 * atomic write then moves `end` over it. Removing records likewise moves only `start`. What lies
 * between the two is therefore always whole records. Neither step makes a system call.
 *
 * The blocks borrow the memory of the ledger's table LEDGER_CARRIED. Only clients use that table,
 * and only members have spools.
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
