/* SPDX-License-Identifier: MIT */
/*
 * downtimes.h - times in which the log has no command: evidence that the cluster has gone back.
 *
 * A cluster that returns to an earlier image of its disks starts a new term, whose first command
 * opens a session. All that it has lost was stamped between that command and the one before. So a
 * replica whose last stamp lies in such a *downtime* has diverged, whatever has happened since.
 *
 * The table has the one before the first SESSION of each of the last DOWNTIMES_KEPT terms.
 *
 * From LEVEL_VOLUME_STAMPS on. Threads: downtimes_note() on the applying one, the others in
 * any transaction.
 */
#ifndef RAFTFS_STORE_TABLES_DOWNTIMES_H
#define RAFTFS_STORE_TABLES_DOWNTIMES_H

#include "store/tables/tree.h"

enum { DOWNTIMES_KEPT = 1024 };

/* For each SESSION, once it is stamped. */
void downtimes_note(struct txn *t, uint64_t previous_stamp);

bool downtimes_contain(struct sql *sql, uint64_t stamp);

#endif
