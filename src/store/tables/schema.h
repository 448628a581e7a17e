/* SPDX-License-Identifier: MIT */
/*
 * schema.h - making, checking and copying all tables of store.db.
 *
 * list.h names the tables, and each one's file describes it. What a small change rewrites lies
 * together, because each batch costs the pages that it touches: an inode with its small content on
 * one, all of a batch's progress on another. Views show what the parts mean (progress.h, body.h).
 *
 * Format 2 has neither garbage nor `content`. A store of that format is given them when it is
 * opened, a snapshot when it is made a store. Format 4 is 3 with a feature level above 0, so that a
 * release which knows no levels does not open it. The table `body` has two forms (body.h).
 */
#ifndef RAFTFS_STORE_SCHEMA_H
#define RAFTFS_STORE_SCHEMA_H

#include <stdint.h>

#include "store/sqlite/sql.h"
#include "store/tables/meta.h"
#include "store/types.h"

/* Before 3.45 SQLite would stop at 4 TiB; for each connection that makes a database grow. */
#define SCHEMA_MOST_PAGES "PRAGMA max_page_count=4294967294"

/* Makes the tables in an empty database. 0 or a negative errno. */
int schema_create(struct sql *sql, uint64_t incarnation);

bool schema_is_known(uint64_t format);

/*
 * 0; -EPROTO (an unknown format), -ESTALE (another incarnation), other errors; with why. A store
 * that is nobody's yet is claimed, one of an older format brought to this one.
 */
int schema_check(struct sql *sql, const char *path, uint64_t incarnation,
                 char why[STORE_WHY_BYTES]);

/*
 * The database is this data directory's from now on, no snapshot, and of this format. 0 or a
 * negative errno.
 */
int schema_claim(struct sql *sql, uint64_t incarnation);

/*
 * Makes the empty database `to` a snapshot with this id: what the store at `path`, which may be a
 * URI, shows now. It goes row by row, and so holds neither free pages nor garbage. 0 or a negative
 * errno.
 */
int schema_copy(struct sql *to, const char *path, uint64_t id, uint64_t cluster);

#endif
