/* SPDX-License-Identifier: MIT */
/*
 * session_table.h - the sessions and the results of their commands, in memory beside their rows.
 *
 * Every command asks for its session and moves its mark, so none of that is read from the database.
 * The table is filled by the first batch, changed by the rules of session.c, and saved at the end
 * of each transaction: a result that came and went within one is never written. If that fails, or
 * another state is installed, it is dropped and filled anew.
 *
 * Guarded by the store's writer_lock.
 */
#ifndef RAFTFS_STORE_APPLY_SESSION_TABLE_H
#define RAFTFS_STORE_APPLY_SESSION_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "store/tables/progress.h"

struct session_fresh {
    uint64_t session;
    uint64_t seq;
};

/* They only save queries (locks/lapses.h). All 0: nothing is known. */
enum { LAPSE_HINT_SLOTS = 4093 };
struct lapse_hints {
    bool has_no_lapses;
    uint32_t spare_slots;             /* 0: is_locked is to be filled */
    bool is_locked[LAPSE_HINT_SLOTS]; /* by inode number: it may be */
};

struct session_table {
    bool filled;
    struct session *items; /* in order of id, which only grows */
    uint32_t count;
    uint32_t capacity;
    uint64_t *used; /* slots, a bit each */
    uint32_t used_words;
    uint32_t first_free_word;    /* none before it has a free one */
    struct session_fresh *fresh; /* results of this batch */
    uint32_t fresh_count;
    uint32_t fresh_capacity;
    struct lapse_hints hints;
};

void session_table_free(struct session_table *table);

/* What it holds is not what the database holds. */
void session_table_drop(struct session_table *table);

/* Around the commands of a batch, in its transaction. Errors stay in `sql`. */
void session_table_begin(struct session_table *table, struct sql *sql);
void session_table_save(struct session_table *table, struct sql *sql);

/* NULL if there is none. Both stay good until a session is added or removed. */
struct session *session_table_find(struct session_table *table, uint64_t id);
/* The incarnation whose session it is; 0: there is no such session. */
static inline uint64_t session_table_node(struct session_table *table, uint64_t id)
{
    const struct session *session = session_table_find(table, id);
    return session ? session->incarnation : 0;
}

struct session *session_table_find_incarnation(struct session_table *table, uint64_t incarnation);

/* An id above all earlier ones. The row is written at once. */
void session_table_add(struct session_table *table, struct sql *sql, const struct session *session);
void session_table_remove(struct session_table *table, struct sql *sql, struct session *session);

/* The result of that number, NULL if none is known. */
struct session_result *session_result(const struct session *session, uint64_t seq);
void session_result_add(struct session_table *table, struct session *session,
                        const struct session_result *result);
void session_result_forget(struct session_table *table, struct session_result *result);

#endif
