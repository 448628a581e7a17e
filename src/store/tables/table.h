/* SPDX-License-Identifier: MIT */
/*
 * table.h - what a table's file tells the rest of the store: how it is created, copied and
 * scrubbed.
 *
 * Each table has one file in this folder with its schema, its statements, the hash of its rows and
 * a `struct table`. list.h names them all, and schema.c and scrub.c go through that list.
 *
 * A replicated table is part of the fingerprint (tree.h), which a scrub (scrub.h) recomputes: in
 * ranges for a table that grows with the tree, at once for a small one. What no hash covers, such
 * as an index, is compared with the rows that it is derived from.
 */
#ifndef RAFTFS_STORE_TABLES_TABLE_H
#define RAFTFS_STORE_TABLES_TABLE_H

#include "store/tables/tree.h"

enum table_creation {
    TABLE_IF_MISSING, /* whenever a store is opened: those of earlier releases lack it */
    TABLE_WITH_STORE, /* every release has it */
    TABLE_ON_DEMAND,  /* by its own file; most stores never have it */
};

struct scrubbed_row {
    uint64_t hash;
    size_t content_bytes;
};

/*
 * One B-tree of a large table. `rows` lists rows from the key (?1, ?2) on, and ends in
 * TABLE_SKIPPING; its first two columns are the key. Changes must call tree_count_row().
 */
struct table_scan {
    enum row_order order;
    const struct sql_statement *rows;
    struct scrubbed_row (*hash)(struct sql *sql, sqlite3_stmt *row); /* of the current row */
    bool has_large_rows;                                             /* of up to 64 KiB */
};

#define TABLE_SKIPPING " LIMIT -1 OFFSET ?3"

/*
 * A check of what no hash covers. `rows` lists rows after the key (?1, ?2, ?3), which is their
 * first columns; the next column says whether the row is sound. A small table is one row.
 */
struct table_check {
    const char *needs; /* the table or index without which it is skipped */
    const struct sql_statement *rows;
};

enum { TABLE_MOST_SCANS = 2, TABLE_MOST_CHECKS = 3 };

struct table {
    const char *name;
    enum table_creation creation;
    const char *schema; /* with its indexes; IF NOT EXISTS, for TABLE_IF_MISSING */
    const char *copy;   /* fills a snapshot from the attached database `store`; NULL: left empty */
    uint64_t (*hash_all)(struct sql *sql); /* of a small table: the sum of its rows' hashes */
    struct table_scan scans[TABLE_MOST_SCANS];
    struct table_check checks[TABLE_MOST_CHECKS];
};

/* SQLite copies a whole table without decoding its rows. */
#define TABLE_COPY_ALL(name) "INSERT INTO " name " SELECT * FROM store." name

#endif
