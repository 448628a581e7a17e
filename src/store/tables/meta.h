/* SPDX-License-Identifier: MIT */
/*
 * meta.h - what identifies a database.
 *
 *     meta      one row: the format (schema.h), and the incarnation of its data directory; 0: it
 *               has none yet, as in a snapshot
 *     snapshot  only in a snapshot, one row: its ID and its cluster
 *
 * The functions that return an int give 0 or a negative errno, and are not sticky (sql.h).
 *
 * Thread: the connection's.
 */
#ifndef RAFTFS_STORE_TABLES_META_H
#define RAFTFS_STORE_TABLES_META_H

#include "store/sqlite/sql.h"

#define SCHEMA_OLDEST_FORMAT 2
#define SCHEMA_FORMAT        3
#define SCHEMA_LEVEL_FORMAT  4

/* Format 4 while content is shed (snapshot/evict.h), which earlier releases would read as data. */
#define SCHEMA_EVICTED_FORMAT 104

struct schema_meta {
    uint64_t format;
    uint64_t incarnation;
    uint64_t snapshot_id;      /* 0: no snapshot */
    uint64_t snapshot_cluster; /* 0: not recorded */
};

/* -EUCLEAN: it is no store at all. */
int meta_read(struct sql *sql, struct schema_meta *meta);

/* The row of a new store. */
int meta_add(struct sql *sql, uint64_t incarnation);

/* Makes the database this data directory's, no snapshot, and of SCHEMA_FORMAT at least. */
int meta_claim(struct sql *sql, uint64_t incarnation);

void meta_put_format(struct sql *sql, uint64_t format);

int meta_add_snapshot(struct sql *sql, uint64_t id, uint64_t cluster);
int meta_erase_cluster(struct sql *sql);

#endif
