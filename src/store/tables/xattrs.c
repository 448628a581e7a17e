/* SPDX-License-Identifier: MIT */
#include "store/tables/xattrs.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "store/tables/hooks.h"
#include "store/tables/table.h"
#include "store/tables/volumes.h"

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS xattr(ino INTEGER NOT NULL, name BLOB NOT NULL, "
    "hash INTEGER NOT NULL, value BLOB NOT NULL, PRIMARY KEY(ino, name));";

SQL_STATEMENT(SQL_XATTR_GET, "SELECT hash, value FROM xattr WHERE ino=?1 AND name=?2");
SQL_STATEMENT(SQL_XATTR_LIST, "SELECT name, length(value) FROM xattr WHERE ino=?1 ORDER BY name");
SQL_STATEMENT(SQL_XATTR_HASHES, "SELECT name, hash FROM xattr WHERE ino=?1");
SQL_STATEMENT(SQL_XATTR_VALUES, "SELECT name, value FROM xattr WHERE ino=?1");
SQL_STATEMENT(SQL_XATTR_PUT, "INSERT INTO xattr(ino, name, hash, value) VALUES(?1,?2,?3,?4)");
SQL_STATEMENT(SQL_XATTR_DELETE, "DELETE FROM xattr WHERE ino=?1 AND name=?2");
SQL_STATEMENT(SQL_XATTR_DELETE_ALL, "DELETE FROM xattr WHERE ino=?1");
SQL_STATEMENT(SQL_SCRUB_XATTRS,
              "SELECT ino, name, hash, value FROM xattr WHERE (ino, name) >= (?1, ?2) "
              "ORDER BY ino, name" TABLE_SKIPPING);
SQL_STATEMENT(SQL_SCRUB_XATTR_KEYS,
              "SELECT rowid, 0, 0, rowid=(SELECT rowid FROM xattr "
              "WHERE ino=x.ino AND name=x.name) FROM xattr x WHERE rowid>?1 ORDER BY rowid");

struct name xattrs_name(const char *text)
{
    return (struct name){.text = text, .bytes = (uint8_t)strlen(text)};
}

bool xattrs_is_named(struct name name, const char *text)
{
    return name.bytes == strlen(text) && memcmp(name.text, text, name.bytes) == 0;
}

bool xattrs_is_hidden(struct name name)
{
    size_t bytes = strlen(XATTRS_HIDDEN);
    return name.bytes >= bytes && memcmp(name.text, XATTRS_HIDDEN, bytes) == 0;
}

static uint64_t row_hash(uint64_t ino, struct name name, uint64_t value_hash)
{
    const uint64_t fields[] = {ino, value_hash};
    return tree_row_hash(TREE_ROW_XATTR, fields, 2, name.text, name.bytes);
}

static void count_row(struct txn *t, uint64_t ino, struct name name, uint64_t change)
{
    tree_count_row(t, (struct row_key){.order = ORDER_XATTR, .id = ino, .name = name}, change);
}

static struct scrubbed_row scrub_row(struct sql *sql, sqlite3_stmt *row)
{
    const void *value = sqlite3_column_blob(row, 3);
    uint64_t hash = XXH3_64bits(value, (size_t)sqlite3_column_bytes(row, 3));
    if (hash != sql_u64(row, 2))
        sql->error = SCRUB_MISMATCH;
    return (struct scrubbed_row){.hash = row_hash(sql_u64(row, 0), tree_name_column(row, 1), hash)};
}

ssize_t xattrs_get(struct sql *sql, uint64_t ino, struct name name, void *value, size_t capacity)
{
    sqlite3_stmt *s = tree_bind_key(sql, SQL_XATTR_GET, ino, name);
    ssize_t bytes = -ENODATA;
    if (sql_step(sql, s)) {
        bytes = sqlite3_column_bytes(s, 1);
        if (bytes > 0 && (size_t)bytes <= capacity)
            memcpy(value, sqlite3_column_blob(s, 1), (size_t)bytes);
    }
    sql_done(s);
    return bytes;
}

sqlite3_stmt *xattrs_list_sizes(struct sql *sql, uint64_t ino)
{
    return SQL_BOUND(sql, SQL_XATTR_LIST, ino);
}

sqlite3_stmt *xattrs_list_values(struct sql *sql, uint64_t ino)
{
    return SQL_BOUND(sql, SQL_XATTR_VALUES, ino);
}

void xattrs_list(struct sql *sql, uint64_t ino,
                 void (*each)(void *ctx, struct name name, size_t value_bytes), void *ctx)
{
    sqlite3_stmt *s = xattrs_list_sizes(sql, ino);
    while (sql_step(sql, s))
        each(ctx, tree_name_column(s, 0), sql_u64(s, 1));
    sql_done(s);
}

/* ---- Totals ---- */

void xattrs_total_add(struct xattrs_total *total, struct name name, size_t value_bytes, int sign)
{
    if (xattrs_is_hidden(name))
        return;
    total->name_bytes += (size_t)sign * (name.bytes + 1u);
    total->bytes += (size_t)sign * (name.bytes + value_bytes);
}

static void add_up(void *total, struct name name, size_t value_bytes)
{
    xattrs_total_add(total, name, value_bytes, 1);
}

static struct xattrs_total *cached(struct txn *t, uint64_t ino)
{
    for (size_t i = 0; t->xattrs && i < XATTRS_TOTALS; i++)
        if (t->xattrs->recent[i].ino == ino)
            return &t->xattrs->recent[i];
    return NULL;
}

struct xattrs_total xattrs_total(struct txn *t, const struct inode *inode)
{
    struct xattrs_total total = {.ino = inode->attr.ino}, *known = cached(t, total.ino);
    if (known)
        return *known;
    if (inode->attr.has_xattrs)
        xattrs_list(t->sql, total.ino, add_up, &total);
    if (t->xattrs)
        t->xattrs->recent[t->xattrs->victim++ % XATTRS_TOTALS] = total;
    return total;
}

static void adjust_total(struct txn *t, uint64_t ino, struct name name, size_t bytes, int sign)
{
    struct xattrs_total *total = cached(t, ino);
    if (total)
        xattrs_total_add(total, name, bytes, sign);
}

static void drop_total(struct txn *t, uint64_t ino)
{
    struct xattrs_total *total = cached(t, ino);
    if (total)
        total->ino = 0;
}

/* ---- Quotas ---- */

uint64_t xattrs_bytes(struct txn *t, const struct inode *inode)
{
    struct xattrs_total total = {0};
    if (inode->attr.has_xattrs)
        xattrs_list(t->sql, inode->attr.ino, add_up, &total);
    return total.bytes;
}

/* `value_bytes` is negative for an attribute that is not there. */
static int64_t quota_bytes(struct name name, ssize_t value_bytes)
{
    return value_bytes < 0 || xattrs_is_hidden(name) ? 0 : name.bytes + value_bytes;
}

int xattrs_admit(struct txn *t, const struct inode *inode, struct name name, size_t bytes)
{
    if (!inode->attr.volume)
        return 0;
    ssize_t old_bytes = xattrs_get(t->sql, inode->attr.ino, name, NULL, 0);
    return volumes_admit(t, inode, quota_bytes(name, (ssize_t)bytes) - quota_bytes(name, old_bytes),
                         0);
}

/* ---- Changes ---- */

/* The value's size, or -ENODATA. */
static ssize_t find(struct txn *t, uint64_t ino, struct name name, uint64_t *value_hash)
{
    sqlite3_stmt *s = tree_bind_key(t->sql, SQL_XATTR_GET, ino, name);
    ssize_t bytes = -ENODATA;
    if (sql_step(t->sql, s)) {
        *value_hash = sql_u64(s, 0);
        bytes = sqlite3_column_bytes(s, 1);
    }
    sql_done(s);
    return bytes;
}

static bool take_out(struct txn *t, const struct inode *inode, struct name name)
{
    uint64_t hash = 0, ino = inode->attr.ino;
    ssize_t bytes = find(t, ino, name, &hash);
    if (bytes < 0)
        return false;
    adjust_total(t, ino, name, (size_t)bytes, -1);
    volumes_count_bytes(t, inode, -quota_bytes(name, bytes));
    count_row(t, ino, name, -row_hash(ino, name, hash));
    sql_run(t->sql, tree_bind_key(t->sql, SQL_XATTR_DELETE, ino, name));
    return true;
}

void xattrs_put(struct txn *t, struct inode *inode, struct name name, const void *value,
                size_t bytes)
{
    uint64_t hash = XXH3_64bits(value, bytes);
    take_out(t, inode, name);
    sqlite3_stmt *s = tree_bind_key(t->sql, SQL_XATTR_PUT, inode->attr.ino, name);
    sql_bind_u64(t->sql, s, 3, hash);
    sql_bind_blob(t->sql, s, 4, value, bytes);
    sql_run(t->sql, s);
    count_row(t, inode->attr.ino, name, row_hash(inode->attr.ino, name, hash));
    volumes_count_bytes(t, inode, quota_bytes(name, (ssize_t)bytes));
    adjust_total(t, inode->attr.ino, name, bytes, 1);
    inode->attr.has_xattrs = true;
    if (!xattrs_is_hidden(name))
        table_hooks.add_effect(t, inode,
                               (struct effect){.kind = EFFECT_SET_XATTR,
                                               .name = name,
                                               .data = value,
                                               .data_bytes = (uint32_t)bytes});
}

bool xattrs_remove(struct txn *t, struct inode *inode, struct name name)
{
    if (!inode->attr.has_xattrs || !take_out(t, inode, name))
        return false;
    inode->attr.has_xattrs = sql_finds(t->sql, xattrs_list_sizes(t->sql, inode->attr.ino));
    if (!xattrs_is_hidden(name))
        table_hooks.add_effect(t, inode,
                               (struct effect){.kind = EFFECT_REMOVE_XATTR, .name = name});
    return true;
}

void xattrs_remove_all(struct txn *t, const struct inode *inode)
{
    uint64_t ino = inode->attr.ino;
    if (inode->attr.volume)
        volumes_count_bytes(t, inode, -(int64_t)xattrs_bytes(t, inode));
    drop_total(t, ino);
    sqlite3_stmt *s = SQL_BOUND(t->sql, SQL_XATTR_HASHES, ino);
    while (sql_step(t->sql, s)) {
        struct name name = tree_name_column(s, 0);
        count_row(t, ino, name, -row_hash(ino, name, sql_u64(s, 1)));
    }
    sql_done(s);
    sql_run(t->sql, SQL_BOUND(t->sql, SQL_XATTR_DELETE_ALL, ino));
}

const struct table xattr_table = {
    .name = "xattr",
    .schema = schema,
    .copy = TABLE_COPY_ALL("xattr"),
    .scans = {{.order = ORDER_XATTR,
               .rows = SQL_SCRUB_XATTRS,
               .hash = scrub_row,
               .has_large_rows = true}},
    .checks = {{"xattr", SQL_SCRUB_XATTR_KEYS}},
};
