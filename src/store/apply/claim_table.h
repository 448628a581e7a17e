/* SPDX-License-Identifier: MIT */
/*
 * claim_table.h - the rows of the table `rewrite` (rewrites.h), cached in memory with write-back.
 *
 * A small write adds a claim, asks for it, and removes it again. As SQL that would be most of its
 * statements. So the table is read once, at its first use, and changes are saved with the commit: a
 * claim that came and went within one transaction is never written. If the transaction fails, or
 * another state is installed, the table is dropped and reloaded.
 *
 * An SQL query of claims within the transaction must save them first. Savepoints do not cover the
 * table, so it is neither changed nor saved within one.
 *
 * Guarded by the store's writer_lock. Errors stay in `sql`.
 */
#ifndef RAFTFS_STORE_APPLY_CLAIM_TABLE_H
#define RAFTFS_STORE_APPLY_CLAIM_TABLE_H

#include "base/list.h"
#include "base/map.h"
#include "store/tables/rewrite.h"

/* All zero is one that has not been read. */
struct claim_table {
    bool filled;
    struct map rows; /* by inode */
    struct list unsaved;
};

/* Frees all that it holds, saved or not. */
void claim_table_drop(struct claim_table *table);

void claim_table_save(struct claim_table *table, struct sql *sql);

/* A file's rows in any order, then NULL. They are valid until the table changes. */
const struct claim *claim_table_first(struct claim_table *table, struct sql *sql, uint64_t ino);
const struct claim *claim_table_next(const struct claim *claim);

/* Adds the row or replaces it, and removes it. */
void claim_table_put(struct claim_table *table, struct sql *sql, const struct claim *claim);
void claim_table_remove(struct claim_table *table, struct sql *sql, const struct claim *claim);

#endif
