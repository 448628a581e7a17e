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
 * Threads: the one with the writer's transaction; what only reads, any within a transaction.
 */
#ifndef RAFTFS_STORE_BODY_H
#define RAFTFS_STORE_BODY_H

#include "store/tables/tree.h"

/*
 * Truncating a large file sums the hashes of its rows, and blocks other changes meanwhile. The
 * second index holds 150 hashes per page, the table one.
 */
#define BODY_COLUMNS                                                    \
    "(ino INTEGER NOT NULL, n INTEGER NOT NULL, hash INTEGER NOT NULL," \
    " data BLOB NOT NULL, PRIMARY KEY(ino, n), UNIQUE(ino, n, hash))"

/*
 * `content` is the table with the column `live`, which is 0 for garbage (garbage.h). `chunk` is all
 * content, also that within inodes; a missing row or tail reads as zeroes.
 */
#define BODY_VIEWS                                                                               \
    "CREATE VIEW content AS SELECT ino, n, hash, data, n > ifnull((SELECT g.last FROM garbage g" \
    " WHERE g.ino = body.ino AND g.first <= body.n ORDER BY g.first DESC LIMIT 1), -1) AS live"  \
    " FROM body;"                                                                                \
    "CREATE VIEW chunk AS SELECT ino, 0 AS n, head AS data FROM inode WHERE length(head) > 0"    \
    " UNION ALL SELECT ino, n, data FROM content WHERE live;"

/* A chunk's contribution to the fingerprint, which the caller of a change keeps with body_count().
 */
uint64_t body_hash(uint64_t ino, uint64_t n, const void *data, size_t bytes);
void body_count(struct txn *t, uint64_t ino, uint64_t n, uint64_t change);

/* `exists`: the chunk has a row that is no garbage. */
void body_put(struct sql *sql, uint64_t ino, uint64_t n, uint64_t hash, const void *data,
              size_t bytes, bool exists);
void body_delete(struct sql *sql, uint64_t ino, uint64_t n);
void body_delete_range(struct sql *sql, uint64_t ino, uint64_t first, uint64_t last);

/* Drops a row's data and keeps its hash (snapshot/evict.h). */
void body_evict(struct sql *sql, uint64_t ino, uint64_t n);

/* Advances *n to a row of the file that has data to evict. Returns its bytes; 0: there is none. */
uint64_t body_next_evictable(struct sql *sql, uint64_t ino, uint64_t *n);

/* Statements without garbage, and the columns that they give. */
sqlite3_stmt *body_get(struct sql *sql, uint64_t ino, uint64_t n); /* hash, data */
sqlite3_stmt *body_list(struct sql *sql, uint64_t ino, uint64_t first, uint64_t last); /* n, data */

/* With garbage. The lists start at this row, and go on into later inodes. */
sqlite3_stmt *body_get_any(struct sql *sql, uint64_t ino, uint64_t n);     /* data */
sqlite3_stmt *body_list_keys(struct sql *sql, uint64_t ino, uint64_t n);   /* ino, n */
sqlite3_stmt *body_list_hashes(struct sql *sql, uint64_t ino, uint64_t n); /* ino, n, hash */

/* A row's data and its length. An evicted row (snapshot/evict.h) fails the transaction. */
const void *body_data(struct sql *sql, sqlite3_stmt *row, int column, size_t *bytes);

/* Moves a few rows. False: the migration is complete. */
bool body_move_some(struct sql *sql);

#endif
