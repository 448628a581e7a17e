/* SPDX-License-Identifier: MIT */
/*
 * sql.h - one SQLite connection and its prepared statements.
 *
 * A connection is used by one thread at a time. A statement is prepared at its first use and kept.
 * Errors are sticky within a transaction: the first one is kept in `error`, later calls do nothing,
 * and the end of the transaction reports it. So the rules in apply.c read as rules.
 */
#ifndef RAFTFS_STORE_SQLITE_SQL_H
#define RAFTFS_STORE_SQLITE_SQL_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * A reader that meets the write-ahead log's header half written takes the writer's lock for a
 * moment to look again, and whoever begins then finds the store busy: SQLite's own affair, to be
 * waited for. The store's own transaction, which may stay open, is out of the way of checkpoints by
 * the store's writer_lock.
 */
enum { SQL_BUSY_MS = 10000 };

/* Every statement that the store uses, its text and its parameters in sql.c. */
enum sql_statement {
    SQL_BEGIN,
    SQL_BEGIN_WRITE,
    SQL_COMMIT,
    SQL_ROLLBACK,
    SQL_SAVEPOINT,
    SQL_SAVEPOINT_ROLLBACK,
    SQL_SAVEPOINT_RELEASE,
    SQL_PAGE_COUNT,
    SQL_FREELIST_COUNT,
    SQL_STATE_GET,
    SQL_STATE_PUT,
    SQL_LEVEL_GET,
    SQL_LEVEL_PUT,
    SQL_LEVEL_PUT_FORMAT,
    SQL_PROGRESS_PUT,
    SQL_PROGRESS_DELETE,
    SQL_SESSION_LIST,
    SQL_SESSION_NODE,
    SQL_RESULT_LIST,
    SQL_CONFIG_GET,
    SQL_CONFIG_PUT,
    SQL_CONFIG_PUT_CHECKSUM,
    SQL_CONFIG_DELETE,
    SQL_INODE_GET,
    SQL_INODE_ADD,
    SQL_INODE_UPDATE,
    SQL_INODE_UPDATE_HEAD,
    SQL_INODE_DELETE,
    SQL_INODE_LIST,
    SQL_INODE_LARGEST,
    SQL_INODE_NAMELESS,
    SQL_DENTRY_GET,
    SQL_DENTRY_PUT,
    SQL_DENTRY_DELETE,
    SQL_DENTRY_ANY,
    SQL_DENTRY_LIST,
    SQL_DENTRY_NAMES,
    SQL_DENTRY_FROM,
    SQL_DENTRY_NEXT,
    SQL_DENTRY_SHM,
    SQL_DENTRY_OF,
    SQL_LOOKUP,
    SQL_NAMES_REACHED,
    SQL_NAMES_BEGIN,
    SQL_NAMES_ADD,
    SQL_NAMES_ADVANCE,
    SQL_NAME_LIST,
    SQL_NAME_PUT,
    SQL_NAME_DELETE,
    SQL_PATH_FILL,
    SQL_PATH_NEXT,
    SQL_PATH_PUT,
    SQL_PATH_DELETE,
    SQL_XATTR_GET,
    SQL_XATTR_LIST,
    SQL_XATTR_HASHES,
    SQL_XATTR_VALUES,
    SQL_XATTR_PUT,
    SQL_XATTR_DELETE,
    SQL_XATTR_DELETE_ALL,
    SQL_LOCK_GET,
    SQL_LOCK_LIST,
    SQL_LOCK_LIST_OWNER,
    SQL_LOCK_OF_SESSION,
    SQL_LOCK_NTH_OF_FILE,
    SQL_LOCK_NTH_OF_OWNER,
    SQL_LOCK_NTH_OF_SESSION,
    SQL_LOCK_OF_VOLUME,
    SQL_TOMBSTONE_LAST,
    SQL_TOMBSTONE_FIND,
    SQL_LOCK_SHM_USER,
    SQL_LOCK_HOLDERS,
    SQL_LOCK_PUT,
    SQL_LOCK_DELETE,
    SQL_LOCK_WAIT_ALL,
    SQL_LOCK_WAIT_LIST,
    SQL_LOCK_WAIT_FROM_CLASS,
    SQL_LOCK_WAIT_IN_CLASS,
    SQL_LOCK_WAIT_OF_OWNER,
    SQL_LOCK_WAIT_AT,
    SQL_LOCK_WAIT_GET,
    SQL_LOCK_WAIT_NEXT_INO,
    SQL_LOCK_WAIT_NTH_OF_SESSION,
    SQL_LOCK_WAIT_PUT,
    SQL_LOCK_WAIT_DELETE,
    SQL_LEASE_GET,
    SQL_LEASE_PUT,
    SQL_LEASE_NEXT_UNUSED,
    SQL_LEASE_DELETE,
    SQL_REWRITE_LIST,
    SQL_REWRITE_HAS_TURN,
    SQL_REWRITE_PUT,
    SQL_REWRITE_DELETE,
    SQL_REWRITE_OF_SESSION,
    SQL_REWRITE_NTH_OF_SESSION,
    SQL_REWRITE_OF_OTHERS,
    SQL_REWRITE_OVERDUE,
    SQL_REWRITE_STREAMS,

    SQL_HAS_TABLE,
    SQL_SCRUB_INODES,
    SQL_SCRUB_DENTRY_NAMES,
    SQL_SCRUB_DENTRY_COOKIES,
    SQL_SCRUB_XATTRS,
    SQL_SCRUB_EXPIRY,
    SQL_SCRUB_BODY,
    SQL_SCRUB_LOCKS,
    SQL_SCRUB_LEASES,
    SQL_SCRUB_META,
    SQL_SCRUB_CONFIG,
    SQL_SCRUB_LOCK_KEYS,
    SQL_SCRUB_LOCK_OWNERS,
    SQL_SCRUB_LOCK_TICKETS,
    SQL_SCRUB_LOCK_CLASSES,
    SQL_SCRUB_LOCK_WAIT_OWNERS,
    SQL_SCRUB_GARBAGE,
    SQL_SCRUB_XATTR_KEYS,
    SQL_SCRUB_BODY_KEYS,
    SQL_SCRUB_BODY_HASHES,
    SQL_SCRUB_NAMED,
    SQL_SCRUB_EXPIRY_INDEXED,
    SQL_SCRUB_NAMES,
    SQL_SCRUB_EXPIRY_AGES,
    SQL_SCRUB_EXPIRY_HOLDERS,

    SQL_EXPIRY_GET,
    SQL_EXPIRY_PUT,
    SQL_EXPIRY_DELETE,
    SQL_EXPIRY_NEXT_TTL,
    SQL_EXPIRY_OLD,
    SQL_EXPIRY_NEXT_LEASE,
    SQL_EXPIRY_HELD,
    SQL_TICK_LIST,
    SQL_TICK_PUT,
    SQL_TICK_DELETE,
    SQL_DOWNTIME_LIST,
    SQL_DOWNTIME_PUT,
    SQL_DOWNTIME_AROUND,
    SQL_VOLUME_FROM,
    SQL_VOLUME_COUNT,
    SQL_VOLUME_PUT,
    SQL_VOLUME_DELETE,
    SQL_CREDENTIAL_GET,
    SQL_CREDENTIAL_BY_NAME,
    SQL_CREDENTIAL_BY_SECRET,
    SQL_CREDENTIAL_LIST,
    SQL_CREDENTIAL_COUNT,
    SQL_CREDENTIAL_PUT,
    SQL_CREDENTIAL_DELETE,
    SQL_WITHHELD_EXISTS,
    SQL_WITHHELD_ANY,
    SQL_WITHHELD_BYTES,
    SQL_WITHHELD_ADD,
    SQL_WITHHELD_COUNT,
    SQL_WITHHELD_SINCE,
    SQL_WITHHELD_NAMES_SINCE,
    SQL_WITHHELD_LIST,
    SQL_WITHHELD_DELETE,
    SQL_WITHHELD_NAME_GET,
    SQL_WITHHELD_NAME_PUT,
    SQL_WITHHELD_NAME_DELETE,
    SQL_WITHHELD_NAMES_LIST,
    SQL_WITHHELD_DIR_GET,
    SQL_WITHHELD_DIR_PUT,
    SQL_WITHHELD_DIR_DELETE,
    SQL_WITHHELD_STAND_INS,
    SQL_BODY_GET,
    SQL_BODY_LIST,
    SQL_BODY_PUT,
    SQL_BODY_UPDATE,
    SQL_BODY_HASHES,
    SQL_BODY_DELETE,
    SQL_BODY_IS_OLD,
    SQL_BODY_IS_MOVED,
    SQL_BODY_LEFT,
    SQL_BODY_NEXT,
    SQL_BODY_EVICT,
    SQL_GARBAGE_ANY,
    SQL_GARBAGE_AT,
    SQL_GARBAGE_LIST,
    SQL_GARBAGE_PUT,
    SQL_GARBAGE_DELETE,
    SQL_GARBAGE_DELETE_WITHIN,
    SQL_GARBAGE_ROWS,
    SQL_GARBAGE_FREE,
    SQL_STATEMENTS
};

struct sql {
    sqlite3 *db;
    sqlite3_stmt *statements[SQL_STATEMENTS];
    int error; /* negative errno of the first failure since sql_begin() */
    uint64_t reported_us;
};

/* Opens through the checksumming VFS; `flags` as for sqlite3_open_v2(). 0 or a negative errno. */
int sql_open(struct sql *sql, const char *path, int flags);
void sql_close(struct sql *sql);

/* The database as it is without its write-ahead log, which nobody may write to meanwhile. */
int sql_open_alone(struct sql *sql, const char *path);

/* Runs text without results, as for a pragma. 0 or a negative errno; not sticky. */
int sql_exec(struct sql *sql, const char *text);

/* A read or a write transaction. sql_end() commits, or rolls back if `error` is set; returns it. */
void sql_begin(struct sql *sql, bool write);
bool sql_begin_at_once(struct sql *sql); /* to write; false: somebody else does, and nothing is */
int sql_end(struct sql *sql);

/* One savepoint within a write transaction. sql_release() ends it, and may undo it first. */
void sql_savepoint(struct sql *sql);
void sql_release(struct sql *sql, bool roll_back);

/*
 * Runs one statement: get it, bind parameters (from 1), sql_step() while it gives rows, and
 * sql_done(). Binding is by reference: what is bound must live until sql_done().
 */
sqlite3_stmt *sql_get(struct sql *sql, enum sql_statement which);
void sql_bind_u64(struct sql *sql, sqlite3_stmt *s, int at, uint64_t v);
void sql_bind_blob(struct sql *sql, sqlite3_stmt *s, int at, const void *data, size_t bytes);
bool sql_step(struct sql *sql, sqlite3_stmt *s);
void sql_done(sqlite3_stmt *s);

/* A statement without rows: step and done. */
void sql_run(struct sql *sql, sqlite3_stmt *s);

/*
 * Runs a whole statement, with as many of these parameters as it has. Returns the first column of
 * its first row, or 0 if there is none.
 */
uint64_t sql_number(struct sql *sql, enum sql_statement which, uint64_t first, uint64_t second);

/* Columns are counted from 0. */
uint64_t sql_u64(sqlite3_stmt *s, int column);

/*
 * A result code as a negative errno: -ENOSPC, -EUCLEAN (corrupt), -EBUSY (another process has the
 * database open), -EIO.
 */
int sql_errno(int rc);

/*
 * The same for what the connection has just been asked for. If a file cannot be opened, the system
 * says why, and SQLite's code does not: -ENOENT, -EMFILE, -EACCES, …
 */
int sql_error_of(struct sql *sql, int rc);

#endif
