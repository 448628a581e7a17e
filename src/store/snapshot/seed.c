/* SPDX-License-Identifier: MIT */
/*
 * seed.c - store_restore(): the store's part of --restore. node/repair/restore.c has the rest: the
 * directory, its identity and the log. store_check_snapshot() reads the same, and writes nothing.
 *
 * The store is made beside its place, as DIR/store.db.restoring, and gets its name once it is whole
 * and synced. Sessions go with what they hold, or the new cluster would keep those of nodes that it
 * never had; their numbers stay used up, because the inodes that they made bear them.
 */
#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/number.h"
#include "disk/file.h"
#include "store/apply/claim_table.h"
#include "store/apply/delegation.h"
#include "store/apply/session.h"
#include "store/scrub.h"
#include "store/snapshot/install.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/snapshot/swap.h"
#include "store/sqlite/vfs.h"
#include "store/tables/config.h"
#include "store/tables/inode_names.h"
#include "store/tables/known_schema.h"
#include "store/tables/progress.h"
#include "store/tables/schema.h"

enum { HEADER_BYTES = 100 }; /* of an SQLite file */

/* Its transactions sync the whole file. */
static int adopt(const char *made, uint64_t incarnation)
{
    struct session_table sessions = {0};
    struct claim_table claims = {0};
    struct sql sql;
    struct txn t = {.sql = &sql, .sessions = &sessions, .claims = &claims};
    int status = sql_open(&sql, made, SQLITE_OPEN_READWRITE);
    if (status < 0)
        return status;
    status =
        sql_exec(&sql, "PRAGMA journal_mode=DELETE"); /* no write-ahead log is left beside it */
    if (status == 0)
        status = schema_claim(&sql, incarnation);
    if (status == 0) {
        sql_begin(&sql, true);
        progress_load_state(&sql, &t.state);
        t.stamp = (int64_t)t.state.last_stamp;
        t.level = progress_load_level(&sql);
        t.names = inode_names_state(&sql);
        session_table_begin(&sessions, &sql);
        delegation_remove_all(&t);
        session_end_all(&t);
        claim_table_save(&claims, &sql);
        config_table_delete(&sql);
        t.state.applied_index += STORE_RESTORE_INDEX_GAP;
        tree_save_state(&t);
        status = sql_end(&sql);
    }
    session_table_free(&sessions);
    claim_table_drop(&claims);
    sql_close(&sql);
    return status;
}

static int put_in_place(const char *made, const char *dir, const char *final)
{
    return rename(made, final) < 0 ? -errno : file_sync_dir(dir);
}

static const char *advice(int status)
{
    if (status == -EUCLEAN)
        return "; it is corrupt or not a snapshot: use another one";
    return status == -EPROTO
               ? "; it was written by another version of raftfs: restore it with that version"
               : "";
}

/* Whether it has fewer pages than its header says. With a WAL, the others might be in that. */
static bool is_cut(const uint8_t header[HEADER_BYTES], uint64_t file_bytes)
{
    enum { WRITE_VERSION_AT = 18, WITHOUT_WAL = 1, PAGE_COUNT_AT = 28 };
    uint32_t pages;
    memcpy(&pages, header + PAGE_COUNT_AT, sizeof(pages));
    return file_bytes < VFS_PAGE_BYTES || (header[WRITE_VERSION_AT] == WITHOUT_WAL &&
                                           file_bytes / VFS_PAGE_BYTES < be32toh(pages));
}

/* Why the file is of another kind or incomplete, or NULL. Its page checksums would suggest a bad
 * disk. */
static const char *wrong_file_type(const char *path)
{
    static const char sqlite[16] = "SQLite format 3";
    static const char *const compressed[] = {"\x1f\x8b", "\xfd\x37zXZ", "\x28\xb5\x2f\xfd", "BZh"};
    static const char *const encrypted[] = {"age-encryption.org/", "-----BEGIN AGE "};
    enum { RESERVED_BYTES_AT = 20 };
    uint8_t header[HEADER_BYTES] = {0};
    struct stat st = {0};
    if (stat(path, &st) == 0 && S_ISFIFO(st.st_mode))
        return "it is a pipe; save it to a file first";
    ssize_t bytes = file_load(path, header, sizeof(header));
    if (bytes == -EISDIR)
        return "it is a directory; give a file, such as the newest in a data directory's "
               "snapshots/";
    if (bytes < 0)
        return NULL;
    bool may_be_ours =
        bytes <= RESERVED_BYTES_AT || header[RESERVED_BYTES_AT] == VFS_RESERVED_BYTES;
    if (may_be_ours && memcmp(header, sqlite, min_of((size_t)bytes, sizeof(sqlite))) == 0 &&
        is_cut(header, (uint64_t)st.st_size))
        return bytes ? "it is cut short, as by a full disk or an interrupted transfer; copy it "
                       "again, or use another one"
                     : "it is empty; copy it again, or use another one";
    if (memcmp(header, sqlite, sizeof(sqlite)) == 0)
        return header[RESERVED_BYTES_AT] == VFS_RESERVED_BYTES
                   ? NULL
                   : "it is another program's SQLite file, or corrupt; give a snapshot, as written "
                     "by raftfsctl backup";
    for (size_t i = 0; i < sizeof(compressed) / sizeof(compressed[0]); i++)
        if (memcmp(header, compressed[i], strlen(compressed[i])) == 0)
            return "it is compressed; decompress it first";
    for (size_t i = 0; i < sizeof(encrypted) / sizeof(encrypted[0]); i++)
        if (memcmp(header, encrypted[i], strlen(encrypted[i])) == 0)
            return "it is encrypted; decrypt it first with age -d -i KEY -o backup.db FILE";
    return "it is not an SQLite file; give a snapshot, as written by raftfsctl backup";
}

/* Before any query of the file. 0, or a negative errno with why. */
static int refuse_foreign_file(const char *path, char why[STORE_WHY_BYTES])
{
    const char *wrong = wrong_file_type(path);
    int status = wrong ? -EUCLEAN : vfs_register();
    if (status == 0)
        status = access(path, R_OK) < 0 ? -errno : known_schema_check(path);
    if (status == KNOWN_SCHEMA_FOREIGN) {
        wrong =
            "it has a table, index, view or trigger that this raftfs does not write; if a newer "
            "version made it, use that one, and otherwise another backup";
        status = -EUCLEAN;
    }
    if (status < 0)
        snprintf(why, STORE_WHY_BYTES, "%s cannot be restored: %s%s", path,
                 wrong ? wrong : strerror(-status), wrong ? "" : advice(status));
    return status;
}

int store_restore(const char *path, const char *dir, uint64_t incarnation,
                  char why[STORE_WHY_BYTES])
{
    char made[SNAPSHOT_PATH_BYTES], final[SNAPSHOT_PATH_BYTES];
    struct snapshot found;
    snapshot_path(made, dir, STORE_STAGED);
    snapshot_path(final, dir, "store.db");
    if (access(final, F_OK) == 0) {
        snprintf(why, STORE_WHY_BYTES, "%s already exists; restore into an empty directory", final);
        return -EEXIST;
    }
    int status = refuse_foreign_file(path, why);
    if (status < 0)
        return status;
    status = snapshot_look(path, &found);
    if (status == 0 && unlink(made) < 0 && errno != ENOENT)
        status = -errno;
    if (status == 0)
        status = swap_copy(path, made, NULL);
    if (status == 0)
        status = adopt(made, incarnation);
    if (status == 0)
        status = put_in_place(made, dir, final);
    if (status < 0) {
        snprintf(why, STORE_WHY_BYTES, "%s cannot be restored into %s: %s%s", path, dir,
                 strerror(-status), advice(status));
        unlink(made);
    }
    return status;
}

/* A scrub skips some indexes, and pages that hold no rows. A restore copies them all. */
static int read_all_pages(const char *path)
{
    struct sql sql;
    sqlite3_file *file = NULL;
    uint8_t page[VFS_PAGE_BYTES];
    int status = sql_open(&sql, path, SQLITE_OPEN_READONLY);
    if (status < 0)
        return status;
    sql_begin(&sql, false);
    uint64_t count = sql_page_count(&sql);
    int rc = sqlite3_file_control(sql.db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    for (uint64_t k = 0; rc == SQLITE_OK && k < count; k++)
        rc = file->pMethods->xRead(file, page, VFS_PAGE_BYTES, (sqlite3_int64)(k * VFS_PAGE_BYTES));
    status = sql_end(&sql);
    sql_close(&sql);
    return rc == SQLITE_OK ? status : sql_errno(rc);
}

int store_check_snapshot(const char *path, struct snapshot *found, char why[STORE_WHY_BYTES])
{
    static const atomic_bool never;
    int status = refuse_foreign_file(path, why);
    if (status < 0)
        return status;
    status = snapshot_look(path, found);
    if (status == 0)
        status = read_all_pages(path);
    if (status == 0)
        status = scrub_snapshot(path, &never);
    if (status == SCRUB_MISMATCH)
        snprintf(why, STORE_WHY_BYTES, "%s is corrupt: its rows do not match its fingerprint",
                 path);
    else if (status < 0)
        snprintf(why, STORE_WHY_BYTES, "%s cannot be restored: %s%s", path, strerror(-status),
                 advice(status));
    return status;
}
