/* SPDX-License-Identifier: MIT */
/*
 * body.h - the table of content, and how that of earlier releases becomes it.
 *
 * Rows of `body` have 64 KiB. Until release 7478b5e it was a WITHOUT ROWID table: SQLite compares
 * whole rows there to find one, which reads some 200 pages where the table of today reads 21. Both
 * have the same columns, and the same statements work on both. So the store's format is the same,
 * and the earlier releases read and write either.
 *
 * A store that has the old table keeps it as `body_before`, and gets `body_today` and, in place of
 * the table, a view of both named `body`, whose triggers keep what is written in `body_today` and
 * nowhere else. The rows are moved in pieces, each in a transaction of its own, while the store
 * serves; at the end `body_today` becomes `body`. How far that is, is to be seen from the tables
 * alone: it goes on after a crash, in a copy, and after another release has had the store.
 *
 * Threads: the one that has the writer's transaction; body_data() any one within a transaction.
 */
#ifndef RAFTFS_STORE_BODY_H
#define RAFTFS_STORE_BODY_H

#include "store/sqlite/sql.h"

/*
 * To cut a large file is to add up the hashes of its rows, and no other change is applied
 * meanwhile. The second index holds 150 of them on a page, the table one.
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

/* A row's data and its length. What was shed (snapshot/evict.h) fails the transaction. */
const void *body_data(struct sql *sql, sqlite3_stmt *row, int column, size_t *bytes);

/* Moves a piece. False: all is in the table of today. */
bool body_move_some(struct sql *sql);

#endif
