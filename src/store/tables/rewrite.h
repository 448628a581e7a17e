/* SPDX-License-Identifier: MIT */
/*
 * rewrite.h - the table `rewrite`: claims on files that are being rewritten, and streams.
 *
 * apply/rewrites.h has the terms and the rules. The writer changes rows through the cache of
 * apply/claim_table.h, which it must save before it calls a query of this file.
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_REWRITE_H
#define RAFTFS_STORE_TABLES_REWRITE_H

#include "store/tables/tree.h"

/* A stream's place is this plus its session, beyond any index. */
#define REWRITE_STREAM_BIT   62
#define REWRITE_STREAM_PLACE (UINT64_C(1) << REWRITE_STREAM_BIT)
#define REWRITE_IS_STREAM    "place>=1<<" SQL_NUMBER(REWRITE_STREAM_BIT)

/* A row. Its key is `ino` and `place`. */
struct claim {
    uint64_t ino;
    uint64_t place;   /* the index at which it joined the queue */
    uint64_t session; /* 0: there is no such claim */
    uint64_t number;
    uint64_t since; /* the index at which it became first, under this number; 0: it waits */
};

/* The caller of a change adds this to the fingerprint. */
uint64_t rewrite_table_hash(const struct claim *c);

void rewrite_table_put(struct sql *sql, const struct claim *c);
void rewrite_table_delete(struct sql *sql, const struct claim *c);

/* All rows, and the current one. */
sqlite3_stmt *rewrite_table_list(struct sql *sql);
struct claim rewrite_table_read_row(sqlite3_stmt *s);

/* Whether the session's claim on the file is first in its queue. */
bool rewrite_table_has_turn(struct sql *sql, uint64_t ino, uint64_t session);

/* Whether another session has a row for the file. */
bool rewrite_table_others_have(struct sql *sql, uint64_t ino, uint64_t session);

/* Whether the session has at least `count` rows, and none for the file `ino`. */
bool rewrite_table_session_has(struct sql *sql, uint64_t session, uint64_t ino, uint64_t count);

/* The next file above `ino` for which the session has a row; 0: there is none. */
uint64_t rewrite_table_next_of_session(struct sql *sql, uint64_t session, uint64_t ino);

/* As store_list_streams() and store_find_overdue(). */
void rewrite_table_list_streams(struct sql *sql, uint64_t ino, store_stream_fn *each, void *ctx);
uint32_t rewrite_table_find_overdue(struct sql *sql, uint64_t index, struct store_claim *found,
                                    uint32_t capacity);

#endif
