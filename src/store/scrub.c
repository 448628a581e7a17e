/* SPDX-License-Identifier: MIT */
#include "store/scrub.h"

#include <assert.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "store/store_state.h"
#include "store/tables/progress.h"
#include "store/tables/table.h"

enum {
    LARGE_ROW = 32,     /* a row of up to 64 KiB counts as this many small ones */
    ROW_BYTES = 256,    /* of content take about as long as a small row */
    ROWS_PER_INODE = 3, /* its own, and its name in both orders */
};

enum { KEY_COLUMNS = 3 };
enum { CANCEL_CHECK_OPS = 100 }; /* of SQLite's virtual machine: a few rows */

SQL_STATEMENT(SQL_HAS_TABLE, "SELECT 1 FROM sqlite_schema WHERE name=CAST(?1 AS TEXT)",
              .scans = "sqlite_schema");

struct unhashed_position {
    unsigned table; /* in table_list */
    unsigned check;
    bool begun;
    uint64_t key[KEY_COLUMNS]; /* of the last row read, once begun */
};

struct position {
    struct row_key key; /* its name points into the array below */
    char name[UINT8_MAX];
};

struct scrub {
    struct sql sql;
    const atomic_bool *cancel;
    struct position cursor; /* apply reads it: changed under the store's writer_lock */
    uint64_t sum;           /* of the ranges so far, less store_state.scrubbed at the start */
    struct unhashed_position unhashed;
    uint64_t done_bytes; /* for the estimate */
    uint64_t total_bytes;
};

/* ---- Positions ---- */

/* The B-tree whose rows have this order; *name is that of its table. */
static const struct table_scan *scan_of(enum row_order order, const char **name)
{
    for (const struct table *const *t = table_list;; t++) {
        assert(*t);
        *name = (*t)->name;
        for (int i = 0; i < TABLE_MOST_SCANS; i++)
            if ((*t)->scans[i].rows && (*t)->scans[i].order == order)
                return &(*t)->scans[i];
    }
}

static void set_position(struct position *p, const struct row_key *key)
{
    p->key = *key;
    p->key.name.text = p->name;
    if (key->name.bytes)
        memcpy(p->name, key->name.text, key->name.bytes);
}

/* The name is valid until the statement moves on. */
static struct row_key key_of(enum row_order order, sqlite3_stmt *row)
{
    struct row_key key = {.order = order, .id = sql_u64(row, 0)};
    if (sqlite3_column_type(row, 1) == SQLITE_BLOB)
        key.name = tree_name_column(row, 1);
    else
        key.number = sql_u64(row, 1);
    return key;
}

static sqlite3_stmt *list_rows(struct sql *sql, const struct table_scan *scan,
                               const struct row_key *from, uint32_t skipped)
{
    sqlite3_stmt *s = SQL_BOUND(sql, scan->rows, from->id);
    if (from->name.bytes)
        sql_bind_blob(sql, s, 2, from->name.text, from->name.bytes);
    else
        sql_bind_u64(sql, s, 2, from->number); /* 0 sorts before every name, too */
    sql_bind_u64(sql, s, 3, skipped);
    return s;
}

/* Snapshots of earlier releases lack the tables that later feature levels have added. */
static bool has_table(struct sql *sql, const char *name)
{
    sqlite3_stmt *s = sql_get(sql, SQL_HAS_TABLE);
    sql_bind_blob(sql, s, 1, name, strlen(name));
    bool found = sql_step(sql, s);
    sql_done(s);
    return found;
}

/* ---- Hashing, within a read transaction ---- */

/* Where the range that begins at the cursor is to end. */
static void find_range_end(struct scrub *scrub, uint32_t rows, struct position *end)
{
    const struct row_key *from = &scrub->cursor.key;
    const char *name;
    const struct table_scan *scan = scan_of(from->order, &name);
    struct row_key key = {.order = from->order + 1};
    sqlite3_stmt *s = NULL;
    if (has_table(&scrub->sql, name)) {
        uint32_t cost = scan->has_large_rows ? LARGE_ROW : 1;
        s = list_rows(&scrub->sql, scan, from, (rows + cost - 1) / cost);
        if (sql_step(&scrub->sql, s))
            key = key_of(from->order, s);
    }
    if (!row_key_is_before(from, &key))
        scrub->sql.error = -EUCLEAN; /* the B-tree is out of order, and the scrub would not end */
    set_position(end, &key);
    sql_done(s);
}

static void hash_range(struct scrub *scrub, const struct row_key *from, const struct row_key *end)
{
    const char *name;
    const struct table_scan *scan = scan_of(from->order, &name);
    if (!has_table(&scrub->sql, name))
        return;
    sqlite3_stmt *s = list_rows(&scrub->sql, scan, from, 0);
    while (sql_step(&scrub->sql, s)) {
        struct row_key key = key_of(from->order, s);
        if (!row_key_is_before(&key, end))
            break;
        struct scrubbed_row row = scan->hash(&scrub->sql, s);
        scrub->sum += row.hash;
        scrub->done_bytes += ROW_BYTES + row.content_bytes;
    }
    sql_done(s);
}

static bool matches(struct scrub *scrub, const struct store_state *state)
{
    uint64_t sum = scrub->sum + state->scrubbed;
    for (const struct table *const *t = table_list; *t; t++)
        if ((*t)->hash_all && has_table(&scrub->sql, (*t)->name))
            sum += (*t)->hash_all(&scrub->sql);
    return sum == state->fingerprint;
}

/* ---- Comparing, within a read transaction ---- */

/* Reads about `rows` rows, and stops only between two keys. False: the table has no more. */
static bool read_range(struct sql *sql, const struct table_check *check,
                       struct unhashed_position *at, uint32_t rows)
{
    sqlite3_stmt *s = sql_get(sql, check->rows);
    for (int i = 0; i < sqlite3_bind_parameter_count(s); i++)
        sql_bind_u64(sql, s, i + 1, at->begun ? at->key[i] : (uint64_t)INT64_MIN);
    bool more = false;
    for (uint32_t count = 0; !more && sql_step(sql, s); count++) {
        const uint64_t key[KEY_COLUMNS] = {sql_u64(s, 0), sql_u64(s, 1), sql_u64(s, 2)};
        more = count >= rows && memcmp(key, at->key, sizeof(key)) != 0;
        if (!more)
            memcpy(at->key, key, sizeof(key));
        if (!sql_u64(s, KEY_COLUMNS))
            sql->error = SCRUB_MISMATCH;
    }
    sql_done(s);
    at->begun = true;
    return more;
}

static void read_unhashed(struct scrub *scrub, uint32_t rows)
{
    struct unhashed_position *at = &scrub->unhashed;
    while (table_list[at->table]) {
        const struct table_check *check = &table_list[at->table]->checks[at->check];
        if (check->rows && has_table(&scrub->sql, check->needs) &&
            read_range(&scrub->sql, check, at, rows))
            return;
        *at = at->check + 1 < TABLE_MOST_CHECKS
                  ? (struct unhashed_position){.table = at->table, .check = at->check + 1}
                  : (struct unhashed_position){.table = at->table + 1};
    }
}

/* ---- Steps ---- */

/*
 * Fixes the state that the step reads and moves the cursor, with no change in between: earlier
 * changes to the range are in its rows, later ones are counted by apply. -EAGAIN: a snapshot was
 * installed since the last step. `store` is NULL for a snapshot file.
 */
static int begin_step(struct scrub *scrub, struct store *store, const struct row_key *end,
                      struct store_state *state)
{
    int status = 0;
    if (store) {
        pthread_mutex_lock(&store->writer_lock);
        status = !store->scrub_cursor ? -EAGAIN
                 : store->evicted     ? -ENOSPC
                                      : batch_save_locked(store);
    }
    if (status == 0) {
        sql_begin(&scrub->sql, false);
        progress_load_state(&scrub->sql, state);
        set_position(&scrub->cursor, end);
    }
    if (store) {
        state->scrubbed = store->saved.scrubbed;
        pthread_mutex_unlock(&store->writer_lock);
    }
    return status;
}

static int step(struct scrub *scrub, struct store *store, uint32_t rows)
{
    struct position from, end;
    struct store_state state = {0};
    bool last = scrub->cursor.key.order == ORDER_END;
    set_position(&from, &scrub->cursor.key);
    set_position(&end, &scrub->cursor.key);
    int status = 0;
    if (!last) {
        sql_begin(&scrub->sql, false);
        find_range_end(scrub, rows, &end);
        status = sql_end(&scrub->sql);
    }
    if (status == 0)
        status = begin_step(scrub, store, &end.key, &state);
    if (status < 0)
        return status;
    int verdict = SCRUB_MORE;
    if (!last)
        hash_range(scrub, &from.key, &end.key);
    else if (table_list[scrub->unhashed.table])
        read_unhashed(scrub, rows);
    else
        verdict = matches(scrub, &state) ? 0 : SCRUB_MISMATCH;
    status = sql_end(&scrub->sql);
    return status < 0 ? status : verdict;
}

static void close_scrub(struct scrub *scrub)
{
    if (scrub->sql.db)
        sql_close(&scrub->sql);
    memory_free(scrub);
}

/* Interrupts only once, so that the transaction can end. */
static int on_progress(void *ctx)
{
    struct scrub *scrub = ctx;
    if (!*scrub->cancel || scrub->sql.error)
        return 0;
    scrub->sql.error = -ECANCELED;
    return 1;
}

/* A connection of its own has no page cached, so each is read from the file and checked. */
static int open_scrub(struct scrub **out, const char *path, const atomic_bool *cancel)
{
    struct scrub *scrub = memory_zalloc(sizeof(*scrub));
    int status = sql_open(&scrub->sql, path, SQLITE_OPEN_READONLY);
    if (status == 0)
        status = sql_exec(&scrub->sql, "PRAGMA temp_store=MEMORY");
    if (status < 0) {
        close_scrub(scrub);
        return status;
    }
    scrub->cancel = cancel;
    sqlite3_progress_handler(scrub->sql.db, CANCEL_CHECK_OPS, on_progress, scrub);
    *out = scrub;
    return 0;
}

/* ---- A running store ---- */

/* The size of the database limits what sparse files would add. */
static uint64_t estimate_bytes(struct store *store)
{
    struct store_totals totals;
    struct stat file = {0};
    store_totals(store, &totals);
    (void)stat(store->path, &file);
    uint64_t file_bytes = (uint64_t)file.st_size;
    return totals.inodes * ROWS_PER_INODE * ROW_BYTES +
           (totals.bytes < file_bytes ? totals.bytes : file_bytes);
}

static int start(struct store *store)
{
    pthread_mutex_lock(&store->writer_lock); /* store.db is not swapped meanwhile */
    int status = open_scrub(&store->scrub, store->path, &store->scrub_is_interrupted);
    pthread_mutex_unlock(&store->writer_lock);
    if (status < 0)
        return status;
    store->scrub->total_bytes = estimate_bytes(store);
    pthread_mutex_lock(&store->writer_lock);
    status = batch_save_locked(store);
    store->scrub->sum = -store->saved.scrubbed;
    if (status == 0)
        store->scrub_cursor = store->txn.scrub_cursor = &store->scrub->cursor.key;
    pthread_mutex_unlock(&store->writer_lock);
    return status;
}

void store_scrub_cancel(struct store *store)
{
    if (!store->scrub)
        return;
    pthread_mutex_lock(&store->writer_lock);
    store->scrub_cursor = store->txn.scrub_cursor = NULL;
    close_scrub(store->scrub);
    store->scrub = NULL;
    pthread_mutex_unlock(&store->writer_lock);
}

void store_scrub_interrupt(struct store *store)
{
    store->scrub_is_interrupted = true;
}

int store_scrub_step(struct store *store, uint32_t rows, unsigned *percent)
{
    int status = store->scrub ? 0 : start(store);
    if (status == 0)
        status = step(store->scrub, store, rows);
    *percent = 0;
    if (status == SCRUB_MORE) {
        uint64_t estimate = 100 * store->scrub->done_bytes / (store->scrub->total_bytes + 1);
        *percent = estimate < 99 ? (unsigned)estimate : 99;
    } else {
        store_scrub_cancel(store);
    }
    return status == -EAGAIN ? SCRUB_MORE : status;
}

/* ---- A snapshot file ---- */

int scrub_snapshot(const char *path, const atomic_bool *cancel)
{
    struct scrub *scrub;
    int status = open_scrub(&scrub, path, cancel);
    if (status < 0)
        return status;
    if (!has_table(&scrub->sql, "content")) /* format 2 has no garbage */
        status = sql_exec(&scrub->sql, "CREATE TEMP VIEW content AS SELECT *, 1 AS live FROM body");
    if (status == 0)
        status = SCRUB_MORE;
    while (status == SCRUB_MORE)
        status = *cancel ? -ECANCELED : step(scrub, NULL, SCRUB_STEP_ROWS);
    close_scrub(scrub);
    return status;
}
