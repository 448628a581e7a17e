/* SPDX-License-Identifier: MIT */
/*
 * progress.h - the table `progress`: how far applying has got.
 *
 * All that a batch changes besides the tree is in one table, so that it touches one page.
 *
 *     slot 0    the state (struct store_state)
 *     slot -1   the feature level in `a` and the configuration's checksum in `b` (config.h); it is
 *               there once the level is above 0
 *     others    with b = 0 a session, whose ID is in `a`; otherwise the result of that session's
 *               command number `b`. One of a session that is gone, or below its mark, is left over
 *
 * The views `state`, `session` and `result` show these rows in their logical form; the last two
 * read the whole table. apply/session_table.h caches sessions and results, and assigns their slots.
 *
 * Threads: the one with the writer's transaction; any, where only `sql` is read.
 */
#ifndef RAFTFS_STORE_TABLES_PROGRESS_H
#define RAFTFS_STORE_TABLES_PROGRESS_H

#include "store/tables/tree.h"

#define PROGRESS_LEVEL_SLOT "-1"

void progress_load_state(struct sql *sql, struct store_state *state);
void progress_put_state(struct sql *sql, const struct store_state *state);

uint32_t progress_load_level(struct sql *sql);
void progress_put_level(struct sql *sql, uint32_t level); /* erases the checksum */
void progress_put_config_checksum(struct sql *sql, uint64_t checksum);

/* ---- Sessions and results. The caller adds their hashes to the fingerprint. ---- */

struct session_result {
    uint64_t seq; /* 0: none */
    uint64_t ino;
    uint64_t offset;
    int32_t status;
    uint32_t slot; /* its row; 0: not saved yet */
};

struct session {
    uint64_t id;
    uint64_t incarnation;
    uint64_t boot;
    uint64_t lowest; /* the mark: results below it are forgotten */
    uint32_t slot;   /* its row */
    uint32_t capacity;
    struct session_result *results; /* by seq modulo capacity, a power of two */
};

uint64_t progress_session_hash(const struct session *session);
uint64_t progress_result_hash(const struct session *session, const struct session_result *r);

void progress_put_session(struct sql *sql, const struct session *session);
void progress_put_result(struct sql *sql, const struct session *session,
                         const struct session_result *r);
void progress_delete(struct sql *sql, uint32_t slot);

/* The sessions by ID, and the current one, without its results. */
sqlite3_stmt *progress_list_sessions(struct sql *sql);
struct session progress_read_session(sqlite3_stmt *s);

/* All results, and the current one. Column 0 is its session. */
sqlite3_stmt *progress_list_results(struct sql *sql);
struct session_result progress_read_result(sqlite3_stmt *s);

/* The incarnation whose session it is; 0: there is no such session. */
uint64_t progress_session_node(struct sql *sql, uint64_t session);

#endif
