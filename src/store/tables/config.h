/* SPDX-License-Identifier: MIT */
/*
 * config.h - the table `config`: the configuration that was applied last, as the log holds it.
 *
 * It is no part of the fingerprint, and is derived from no other table. So its checksum is kept in
 * `progress`, where a scrub finds a lost write of either page.
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_CONFIG_H
#define RAFTFS_STORE_TABLES_CONFIG_H

#include "store/tables/tree.h"

void config_table_put(struct sql *sql, const struct store_entry *entry);

/* Call after that, once the entry's feature level is in force. */
void config_table_put_checksum(struct txn *t, const struct store_entry *entry);

/* A new buffer, and its index in *index; NULL if there is none. */
struct buf *config_table_get(struct sql *sql, uint64_t *index);

void config_table_delete(struct sql *sql);

#endif
