/* SPDX-License-Identifier: MIT */
#include "store/tables/schema.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "store/sqlite/vfs.h"
#include "store/tables/garbage.h"
#include "store/tables/table.h"

/* Commits, unless `status` is an error. */
static int end_transaction(struct sql *sql, int status)
{
    if (status == 0)
        status = sql_exec(sql, "COMMIT");
    if (status && !sqlite3_get_autocommit(sql->db))
        sql_exec(sql, "ROLLBACK");
    return status;
}

static int create_tables(struct sql *sql, bool is_new)
{
    int status = 0;
    for (const struct table *const *t = table_list; *t && status == 0; t++)
        if ((*t)->creation == TABLE_IF_MISSING || (is_new && (*t)->creation == TABLE_WITH_STORE))
            status = sql_exec(sql, (*t)->schema);
    return status;
}

int schema_create(struct sql *sql, uint64_t incarnation)
{
    int reserved = VFS_RESERVED_BYTES;
    sqlite3_file_control(sql->db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    int status = sql_exec(sql, "PRAGMA page_size=4096;" SCHEMA_MOST_PAGES);
    if (status < 0)
        return status;
    status = sql_exec(sql, "BEGIN IMMEDIATE");
    if (status == 0)
        status = create_tables(sql, true);
    if (status == 0)
        status = meta_add(sql, incarnation);
    return end_transaction(sql, status);
}

int schema_claim(struct sql *sql, uint64_t incarnation)
{
    struct schema_meta meta;
    int status = meta_read(sql, &meta);
    if (status < 0)
        return status;
    status = sql_exec(sql, "BEGIN IMMEDIATE");
    if (status == 0)
        status = meta_claim(sql, incarnation);
    if (status == 0)
        status = create_tables(sql, false);
    if (status == 0 && meta.format < SCHEMA_FORMAT)
        status = garbage_upgrade(sql);
    return end_transaction(sql, status);
}

static int attach(struct sql *sql, const char *path)
{
    sqlite3_stmt *s = NULL;
    int rc = sqlite3_prepare_v2(sql->db, "ATTACH ?1 AS store", -1, &s, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text(s, 1, path, -1, SQLITE_STATIC);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(s);
    sqlite3_finalize(s);
    return rc == SQLITE_DONE ? 0 : sql_error_of(sql, rc);
}

int schema_copy(struct sql *to, const char *path, uint64_t id, uint64_t cluster)
{
    int status = schema_create(to, 0);
    if (status == 0)
        status = attach(to, path);
    if (status < 0)
        return status;
    /* BEGIN IMMEDIATE would lock the store, too, and nothing could be applied meanwhile. */
    status = sql_exec(to, "BEGIN");
    for (const struct table *const *t = table_list; *t && status == 0; t++)
        if ((*t)->copy)
            status = sql_exec(to, (*t)->copy);
    if (status == 0)
        status = meta_add_snapshot(to, id, cluster);
    return end_transaction(to, status);
}

bool schema_is_known(uint64_t format)
{
    return format >= SCHEMA_OLDEST_FORMAT && format <= SCHEMA_LEVEL_FORMAT;
}

int schema_check(struct sql *sql, const char *path, uint64_t incarnation, char why[STORE_WHY_BYTES])
{
    struct schema_meta meta;
    int status = meta_read(sql, &meta);
    if (status == -EBUSY) {
        snprintf(why, STORE_WHY_BYTES,
                 "%s is open in another process, such as sqlite3: close it there first", path);
        return status;
    }
    if (status < 0) {
        snprintf(why, STORE_WHY_BYTES, "%s cannot be read as a raftfs store (%s)", path,
                 strerror(-status));
        return status;
    }
    if (!schema_is_known(meta.format) && meta.format != SCHEMA_EVICTED_FORMAT) {
        snprintf(why, STORE_WHY_BYTES,
                 "%s has format %llu but this raftfs supports format %d; run the %s raftfs", path,
                 (unsigned long long)meta.format, SCHEMA_LEVEL_FORMAT,
                 meta.format > SCHEMA_FORMAT ? "newer" : "older");
        return -EPROTO;
    }
    if (meta.incarnation != incarnation && meta.incarnation != 0) {
        snprintf(why, STORE_WHY_BYTES,
                 "%s belongs to another data directory (incarnation %016llx, not %016llx); restore "
                 "the right file",
                 path, (unsigned long long)meta.incarnation, (unsigned long long)incarnation);
        return -ESTALE;
    }
    bool ready = meta.incarnation && meta.format >= SCHEMA_FORMAT;
    status = ready ? create_tables(sql, false) : schema_claim(sql, incarnation);
    if (status < 0)
        snprintf(why, STORE_WHY_BYTES, "%s cannot be written: %s; check this node's disk", path,
                 strerror(-status));
    return status;
}
