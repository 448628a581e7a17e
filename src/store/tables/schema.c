/* SPDX-License-Identifier: MIT */
#include "store/tables/schema.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "store/sqlite/vfs.h"
#include "store/tables/body.h"

#define GARBAGE_PARTS                                                                           \
    "CREATE TABLE garbage(ino INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL," \
    " PRIMARY KEY(ino, first)) WITHOUT ROWID;" BODY_VIEWS

/* Stores and snapshots of the first release have none, and need none before feature level 1. */
#define LEVEL_1_TABLES                                                                     \
    "CREATE TABLE IF NOT EXISTS xattr(ino INTEGER NOT NULL, name BLOB NOT NULL,"           \
    " hash INTEGER NOT NULL, value BLOB NOT NULL, PRIMARY KEY(ino, name));"                \
    "CREATE TABLE IF NOT EXISTS lock(ino INTEGER NOT NULL, kind INTEGER NOT NULL,"         \
    " session INTEGER NOT NULL, owner INTEGER NOT NULL, first INTEGER NOT NULL,"           \
    " last INTEGER NOT NULL, exclusive INTEGER NOT NULL, pid INTEGER NOT NULL,"            \
    " PRIMARY KEY(ino, kind, session, owner, first)) WITHOUT ROWID;"                       \
    "CREATE INDEX IF NOT EXISTS lock_owner ON lock(session, owner);"                       \
    "CREATE TABLE IF NOT EXISTS lease(session INTEGER PRIMARY KEY, node INTEGER NOT NULL," \
    " number INTEGER NOT NULL);"                                                           \
    "CREATE TABLE IF NOT EXISTS expiry(ino INTEGER PRIMARY KEY, ttl INTEGER NOT NULL,"     \
    " changed INTEGER NOT NULL, session INTEGER NOT NULL, lease INTEGER NOT NULL);"        \
    "CREATE INDEX IF NOT EXISTS expiry_age ON expiry(ttl, changed);"                       \
    "CREATE INDEX IF NOT EXISTS expiry_holder ON expiry(session, lease);"                  \
    "CREATE TABLE IF NOT EXISTS names(ino INTEGER NOT NULL, parent INTEGER NOT NULL,"      \
    " name BLOB NOT NULL, PRIMARY KEY(ino, parent, name)) WITHOUT ROWID;"

#define LOCK_WAIT_TABLE                                                                          \
    "CREATE TABLE IF NOT EXISTS lock_wait(ino INTEGER NOT NULL, kind INTEGER NOT NULL,"          \
    " session INTEGER NOT NULL, owner INTEGER NOT NULL, first INTEGER NOT NULL,"                 \
    " last INTEGER NOT NULL, exclusive INTEGER NOT NULL, pid INTEGER NOT NULL,"                  \
    " waiting INTEGER NOT NULL, place INTEGER NOT NULL, ticket INTEGER NOT NULL,"                \
    " PRIMARY KEY(ino, kind, waiting, place)) WITHOUT ROWID;"                                    \
    "CREATE UNIQUE INDEX IF NOT EXISTS lock_wait_ticket ON lock_wait(session, ticket);"          \
    "CREATE INDEX IF NOT EXISTS lock_wait_class ON lock_wait(ino, kind, first, last, exclusive," \
    " waiting, place);"                                                                          \
    "CREATE INDEX IF NOT EXISTS lock_wait_owner ON lock_wait(session, owner);"

#define LEVEL_2_TABLES                                                                 \
    LOCK_WAIT_TABLE                                                                    \
    "CREATE TABLE IF NOT EXISTS rewrite(ino INTEGER NOT NULL, place INTEGER NOT NULL," \
    " session INTEGER NOT NULL, number INTEGER NOT NULL, since INTEGER NOT NULL,"      \
    " PRIMARY KEY(ino, place)) WITHOUT ROWID;"                                         \
    "CREATE TABLE IF NOT EXISTS tick(log_index INTEGER PRIMARY KEY, elapsed INTEGER NOT NULL);"

#define LEVEL_3_TABLES                                                                       \
    "CREATE TABLE IF NOT EXISTS volume(id INTEGER PRIMARY KEY, root INTEGER NOT NULL,"       \
    " bytes INTEGER NOT NULL, files INTEGER NOT NULL, quota_bytes INTEGER NOT NULL,"         \
    " quota_files INTEGER NOT NULL, changed INTEGER NOT NULL, marks INTEGER NOT NULL,"       \
    " credentials INTEGER NOT NULL, any_symlinks INTEGER NOT NULL);"                         \
    "CREATE TABLE IF NOT EXISTS credential(id INTEGER PRIMARY KEY, volume INTEGER NOT NULL," \
    " writes INTEGER NOT NULL, secret BLOB NOT NULL, name BLOB NOT NULL);"

#define LEVEL_4_TABLES                                                                     \
    "CREATE TABLE IF NOT EXISTS downtime(slot INTEGER PRIMARY KEY, term INTEGER NOT NULL," \
    " since INTEGER NOT NULL, until INTEGER NOT NULL);"

#define LEVEL_TABLES LEVEL_1_TABLES LEVEL_2_TABLES LEVEL_3_TABLES LEVEL_4_TABLES

/*
 * A row of `progress` with slot 0 is the state; slot -1 has the feature level in a and the
 * configuration's checksum in b (scrub.h), and is there once the level is above 0. Of the others,
 * one with b = 0 is a session, whose id is in a; otherwise a result of session a with number b. One
 * of a session that is gone, or below its mark, is left over.
 */
static const char tables[] =
    "CREATE TABLE meta(id INTEGER PRIMARY KEY CHECK(id=1), format INTEGER NOT NULL,"
    " incarnation INTEGER NOT NULL);"
    "CREATE TABLE progress(slot INTEGER PRIMARY KEY, a INTEGER, b INTEGER, c INTEGER, d INTEGER,"
    " e INTEGER, f INTEGER, g INTEGER, h INTEGER, i INTEGER);"
    "CREATE TABLE config(id INTEGER PRIMARY KEY CHECK(id=1), log_index INTEGER NOT NULL,"
    " data BLOB NOT NULL);"
    "CREATE TABLE inode(ino INTEGER PRIMARY KEY, mode INTEGER NOT NULL, uid INTEGER NOT NULL,"
    " gid INTEGER NOT NULL, nlink INTEGER NOT NULL, size INTEGER NOT NULL,"
    " atime INTEGER NOT NULL, mtime INTEGER NOT NULL, ctime INTEGER NOT NULL,"
    " version INTEGER NOT NULL, dotdot INTEGER NOT NULL, head BLOB NOT NULL);"
    "CREATE TABLE dentry(parent INTEGER NOT NULL, name BLOB NOT NULL, ino INTEGER NOT NULL,"
    " cookie INTEGER NOT NULL, PRIMARY KEY(parent, name)) WITHOUT ROWID;"
    "CREATE UNIQUE INDEX dentry_order ON dentry(parent, cookie, ino);"
    "CREATE TABLE body" BODY_COLUMNS ";" LEVEL_TABLES
    "CREATE VIEW state AS SELECT a AS applied_index, b AS applied_term, c AS last_stamp,"
    " d AS next_cookie, e AS next_session, f AS keys, g AS bytes, h AS inodes, i AS fingerprint"
    " FROM progress WHERE slot = 0;"
    "CREATE VIEW session AS SELECT a AS id, max(CASE b WHEN 0 THEN d END) AS incarnation,"
    " max(CASE b WHEN 0 THEN e END) AS boot, max(c) AS lowest,"
    " max(CASE b WHEN 0 THEN slot END) AS slot"
    " FROM progress WHERE slot > 0 GROUP BY a HAVING min(b) = 0;"
    "CREATE VIEW result AS SELECT p.a AS session, p.b AS seq, p.d AS status, p.e AS ino,"
    " p.f AS data_offset, p.slot AS slot FROM progress p JOIN session s ON s.id = p.a"
    " WHERE p.slot > 0 AND p.b > 0 AND p.b >= s.lowest;" GARBAGE_PARTS
    "INSERT INTO progress VALUES(0, 0, 0, 0, 1, 1, 0, 0, 0, 0);";

/* From format 2, whose view knew nothing of garbage. */
static const char upgrade[] = "DROP VIEW chunk;" GARBAGE_PARTS;

/* In one transaction, which `begin` begins. */
static int run_both(struct sql *sql, const char *begin, const char *first, const char *second)
{
    int rc = sql_exec(sql, begin);
    if (rc == 0)
        rc = sql_exec(sql, first);
    if (rc == 0)
        rc = sql_exec(sql, second);
    if (rc == 0)
        rc = sql_exec(sql, "COMMIT");
    if (rc && !sqlite3_get_autocommit(sql->db))
        sql_exec(sql, "ROLLBACK");
    return rc;
}

int schema_create(struct sql *sql, uint64_t incarnation)
{
    int reserved = VFS_RESERVED_BYTES;
    sqlite3_file_control(sql->db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    char meta[128];
    snprintf(meta, sizeof(meta), "INSERT INTO meta VALUES(1, %d, %lld)", SCHEMA_FORMAT,
             (long long)incarnation);
    int rc = sql_exec(sql, "PRAGMA page_size=4096;" SCHEMA_MOST_PAGES);
    return rc ? rc : run_both(sql, "BEGIN IMMEDIATE", tables, meta);
}

int schema_claim(struct sql *sql, uint64_t incarnation)
{
    char text[4096];
    struct schema_meta meta;
    int status = schema_read_meta(sql, &meta);
    if (status < 0)
        return status;
    snprintf(text, sizeof(text),
             "DROP TABLE IF EXISTS snapshot; " LEVEL_TABLES
             "UPDATE meta SET incarnation=%lld, format=max(format, %d)",
             (long long)incarnation, SCHEMA_FORMAT);
    return run_both(sql, "BEGIN IMMEDIATE", text, meta.format < SCHEMA_FORMAT ? upgrade : "");
}

/* Whole tables, but for `progress`, are copied by SQLite without a look into their rows. */
static const char copying[] =
    "UPDATE meta SET format=(SELECT format FROM store.meta);"
    "DELETE FROM progress;"
    "INSERT INTO progress SELECT * FROM store.progress;"
    "INSERT INTO config SELECT * FROM store.config;"
    "INSERT INTO inode SELECT * FROM store.inode;"
    "INSERT INTO dentry SELECT * FROM store.dentry;"
    "INSERT INTO xattr SELECT * FROM store.xattr;"
    "INSERT INTO lock SELECT * FROM store.lock;"
    "INSERT INTO lock_wait SELECT * FROM store.lock_wait;"
    "INSERT INTO lease SELECT * FROM store.lease;"
    "INSERT INTO expiry SELECT * FROM store.expiry;"
    "INSERT INTO rewrite SELECT * FROM store.rewrite;"
    "INSERT INTO tick SELECT * FROM store.tick;"
    "INSERT INTO volume SELECT * FROM store.volume;"
    "INSERT INTO credential SELECT * FROM store.credential;"
    "INSERT INTO downtime SELECT * FROM store.downtime;"
    "INSERT INTO names SELECT 0, 0, x'' FROM store.names WHERE ino=0;"
    /* Through the index, like every other reader: a lost write can leave a row that it lacks. */
    "INSERT INTO body SELECT ino, n, hash, data FROM store.content"
    " WHERE live AND ino BETWEEN -9223372036854775808 AND 9223372036854775807;";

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
    char snapshot[256];
    snprintf(snapshot, sizeof(snapshot),
             "CREATE TABLE snapshot(id INTEGER NOT NULL, cluster INTEGER NOT NULL);"
             "INSERT INTO snapshot VALUES(%lld, %lld)",
             (long long)id, (long long)cluster);
    int status = schema_create(to, 0);
    if (status == 0)
        status = attach(to, path);
    /* BEGIN IMMEDIATE would lock the store, too, and nothing could be applied meanwhile. */
    return status ? status : run_both(to, "BEGIN", copying, snapshot);
}

/* The numbers of the first row: 0, or SQLite's result code. */
static int read_row(struct sql *sql, const char *text, uint64_t *numbers, int count)
{
    sqlite3_stmt *s = NULL;
    int rc = sqlite3_prepare_v2(sql->db, text, -1, &s, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(s);
    for (int i = 0; rc == SQLITE_ROW && i < count; i++)
        numbers[i] = sql_u64(s, i);
    sqlite3_finalize(s);
    return rc == SQLITE_ROW ? 0 : rc;
}

int schema_read_meta(struct sql *sql, struct schema_meta *meta)
{
    uint64_t numbers[2];
    *meta = (struct schema_meta){0};
    int rc = read_row(sql, "SELECT format, incarnation FROM meta", numbers, 2);
    if (rc)
        return (rc & 0xff) == SQLITE_ERROR || rc == SQLITE_DONE ? -EUCLEAN : sql_error_of(sql, rc);
    meta->format = numbers[0];
    meta->incarnation = numbers[1];
    /* Only a snapshot has the table, and only a recent one that column: neither is an error. */
    rc = read_row(sql, "SELECT id FROM snapshot", &meta->snapshot_id, 1);
    if (rc == 0)
        rc = read_row(sql, "SELECT cluster FROM snapshot", &meta->snapshot_cluster, 1);
    return rc == 0 || (rc & 0xff) == SQLITE_ERROR || rc == SQLITE_DONE ? 0 : sql_error_of(sql, rc);
}

bool schema_is_known(uint64_t format)
{
    return format >= SCHEMA_OLDEST_FORMAT && format <= SCHEMA_LEVEL_FORMAT;
}

int schema_check(struct sql *sql, const char *path, uint64_t incarnation, char why[STORE_WHY_BYTES])
{
    struct schema_meta meta;
    int status = schema_read_meta(sql, &meta);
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
    status = ready ? sql_exec(sql, LEVEL_TABLES) : schema_claim(sql, incarnation);
    if (status < 0)
        snprintf(why, STORE_WHY_BYTES, "%s cannot be written: %s; check this node's disk", path,
                 strerror(-status));
    return status;
}
