/* SPDX-License-Identifier: MIT */
/*
 * body.h - the table of file content, and its online migration from the first release's layout.
 *
 * Rows of `body` hold up to 64 KiB. In release 7478b5e it was a WITHOUT ROWID table, in which
 * SQLite compares whole rows during a lookup: about 200 pages are read, against 21 in the current
 * table. Both have the same columns and work with the same statements. So the store's format is
 * unchanged, and earlier releases read and write either.
 *
 * During the migration the old table is `body_before`, the new one is `body_today`, and `body` is a
 * view of both, whose triggers put written rows into `body_today` only. Rows are moved in small
 * transactions while the store serves; at the end `body_today` is renamed to `body`. The tables
 * alone show the progress, so the migration resumes after a crash, in a copy, and after another
 * release has used the store.
 *
 * Threads: the one with the writer's transaction; body_data() any, within a transaction.
 */
#ifndef RAFTFS_STORE_BODY_H
#define RAFTFS_STORE_BODY_H

#include "store/sqlite/sql.h"

/*
 * Truncating a large file sums the hashes of its rows, and blocks other changes meanwhile. The
 * second index holds 150 hashes per page, the table one.
 */
#define BODY_COLUMNS                                                    \
    "(ino INTEGER NOT NULL, n INTEGER NOT NULL, hash INTEGER NOT NULL," \
    " data BLOB NOT NULL, PRIMARY KEY(ino, n), UNIQUE(ino, n, hash))"

/* The views that show it (schema.h). */
#define BODY_VIEWS                                                                               \
    "CREATE VIEW content AS SELECT ino, n, hash, data, n > ifnull((SELECT g.last FROM garbage g" \
    " WHERE g.ino = body.ino AND g.first <= body.n ORDER BY g.first DESC LIMIT 1), -1) AS live"  \
    " FROM body;"                                                                                \
    "CREATE VIEW chunk AS SELECT ino, 0 AS n, head AS data FROM inode WHERE length(head) > 0"    \
    " UNION ALL SELECT ino, n, data FROM content WHERE live;"

/* A row's data and its length. An evicted row (snapshot/evict.h) fails the transaction. */
const void *body_data(struct sql *sql, sqlite3_stmt *row, int column, size_t *bytes);

/* Moves a few rows. False: the migration is complete. */
bool body_move_some(struct sql *sql);

#endif
