/* SPDX-License-Identifier: MIT */
/*
 * Numbers are unsigned 64 bits everywhere and are stored as SQLite's signed ones with the same
 * bits. They are only ever compared for equality or known to be below 2^63 (inode numbers, indexes,
 * sequence numbers, cookies).
 */
#include "store/sqlite/sql.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/rare.h"
#include "base/report.h"
#include "store/sqlite/vfs.h"
#include "store/sqlite/waiting.h"

#define INODE_COLUMNS "mode, uid, gid, nlink, size, atime, mtime, ctime, version, dotdot"
#define INODE_SETS                                                                            \
    "mode=?2, uid=?3, gid=?4, nlink=?5, size=?6, atime=?7, mtime=?8, ctime=?9, version=?10, " \
    "dotdot=?11"

#define SKIPPING " LIMIT -1 OFFSET ?3"

#define LATER_IN_CLASS(index)                                                               \
    "SELECT " WAIT_COLUMNS " FROM lock_wait INDEXED BY " index " WHERE ino=?1 AND kind=?2 " \
    "AND first=?3 AND last=?4 AND exclusive=?5 AND waiting=1 AND place>?6"

#define EXPIRY_IN(how, a, b) \
    "EXISTS(SELECT 1 FROM expiry " how " WHERE " a "=e." a " AND " b "=e." b " AND ino=e.ino)"
#define EXPIRY_IS_INDEXED                                \
    EXPIRY_IN("INDEXED BY expiry_age", "ttl", "changed") \
    " AND " EXPIRY_IN("INDEXED BY expiry_holder", "session", "lease")

/* SQLite does not seek to a row value that ends in the rowid. */
#define EXPIRY_WHERE(index, a, b)                                                                  \
    "SELECT " a ", " b ", ino, " EXPIRY_IN("NOT INDEXED", a, b) " FROM expiry e INDEXED BY " index \
                                                                " WHERE "
#define EXPIRY_AFTER(index, a, b)                                        \
    EXPIRY_WHERE(index, a, b)                                            \
    a "=?1 AND " b                                                       \
      "=?2 AND ino>?3 UNION ALL " EXPIRY_WHERE(index, a, b) "(" a ", " b \
                                                            ") >= (?1, ?2 + 1) ORDER BY 1, 2, 3"

/* Of a small table of locks. No index has `pid`, so the table itself is read for it. */
#define INDEX_AGREES(table, index, columns)                                          \
    "WITH i AS MATERIALIZED (SELECT " columns " FROM " table " INDEXED BY " index    \
    " ORDER BY " columns "), t AS MATERIALIZED (SELECT " columns ", pid FROM " table \
    " NOT INDEXED) "                                                                 \
    "SELECT 0, 0, 0, (SELECT count(*) FROM i) = (SELECT count(pid) FROM t) "         \
    "AND NOT EXISTS(SELECT " columns " FROM t EXCEPT SELECT * FROM i)"

/* In ranges, since tombstones make the table large. Its primary key is the table itself. */
#define LOCK_KEYS_IN(index, key, other)                                               \
    "SELECT " key ", EXISTS(SELECT 1 FROM lock INDEXED BY " other " WHERE ino=l.ino " \
    "AND kind=l.kind AND session=l.session AND owner=l.owner AND first=l.first) "     \
    "FROM lock l INDEXED BY " index " WHERE (" key ") > (?1, ?2, ?3) ORDER BY " key

/* Without a look at the table, whose pages of deleted content may be bad. */
#define BODY_KEYS_IN(index, other)                                      \
    "SELECT ino, n, 0, rowid=(SELECT rowid FROM body INDEXED BY " other \
    " WHERE ino=b.ino AND n=b.n) "                                      \
    "FROM body b INDEXED BY " index " WHERE (ino, n) > (?1, ?2) ORDER BY ino, n"

#define NAMES_LEFT                                                   \
    "(parent, name) > (SELECT parent, name FROM names WHERE ino=0) " \
    "ORDER BY parent, name "

#define LOCK_COLUMNS "ino, kind, session, owner, first, last, exclusive, pid"
#define WAIT_COLUMNS LOCK_COLUMNS ", waiting, place, ticket"

#define LEASE_HOLDS                                                              \
    "EXISTS(SELECT 1 FROM lock WHERE session=l.session AND kind<2) OR "          \
    "EXISTS(SELECT 1 FROM lock_wait WHERE session=l.session) OR "                \
    "EXISTS(SELECT 1 FROM rewrite WHERE session=l.session AND place>=1<<62) OR " \
    "EXISTS(SELECT 1 FROM expiry WHERE session=l.session AND lease=l.number)"

static const char *const texts[SQL_STATEMENTS] = {
    [SQL_BEGIN] = "BEGIN",
    [SQL_BEGIN_WRITE] = "BEGIN IMMEDIATE",
    [SQL_COMMIT] = "COMMIT",
    [SQL_ROLLBACK] = "ROLLBACK",
    [SQL_SAVEPOINT] = "SAVEPOINT command",
    [SQL_SAVEPOINT_ROLLBACK] = "ROLLBACK TO command",
    [SQL_SAVEPOINT_RELEASE] = "RELEASE command",

    [SQL_PAGE_COUNT] = "PRAGMA page_count",
    [SQL_FREELIST_COUNT] = "PRAGMA freelist_count",

    [SQL_STATE_GET] = "SELECT a, b, c, d, e, f, g, h, i FROM progress WHERE slot=0",
    [SQL_STATE_PUT] = "UPDATE progress SET a=?1, b=?2, c=?3, d=?4, e=?5, f=?6, g=?7, h=?8, i=?9 "
                      "WHERE slot=0",
    [SQL_LEVEL_GET] = "SELECT a FROM progress WHERE slot=-1",
    [SQL_LEVEL_PUT] = "REPLACE INTO progress(slot, a) VALUES(-1, ?1)",
    [SQL_LEVEL_PUT_FORMAT] = "UPDATE meta SET format=?1",
    [SQL_PROGRESS_PUT] =
        "REPLACE INTO progress(slot, a, b, c, d, e, f) VALUES(?1,?2,?3,?4,?5,?6,?7)",
    [SQL_PROGRESS_DELETE] = "DELETE FROM progress WHERE slot=?1",
    [SQL_SESSION_LIST] = "SELECT id, incarnation, boot, lowest, slot FROM session ORDER BY id",
    [SQL_SESSION_NODE] = "SELECT d FROM progress WHERE slot>0 AND a=?1 AND b=0",
    [SQL_RESULT_LIST] = "SELECT session, seq, status, ino, data_offset, slot FROM result",

    [SQL_CONFIG_GET] = "SELECT log_index, data FROM config",
    [SQL_CONFIG_PUT] = "REPLACE INTO config(id, log_index, data) VALUES(1, ?1, ?2)",
    [SQL_CONFIG_PUT_CHECKSUM] = "UPDATE progress SET b=?1 WHERE slot=-1",
    [SQL_CONFIG_DELETE] = "DELETE FROM config",

    [SQL_INODE_GET] = "SELECT " INODE_COLUMNS ", head FROM inode WHERE ino=?1",
    [SQL_INODE_ADD] = "INSERT INTO inode(ino, " INODE_COLUMNS ", head) "
                      "VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12)",
    [SQL_INODE_UPDATE] = "UPDATE inode SET " INODE_SETS " WHERE ino=?1",
    [SQL_INODE_UPDATE_HEAD] = "UPDATE inode SET " INODE_SETS ", head=?12 WHERE ino=?1",
    [SQL_INODE_DELETE] = "DELETE FROM inode WHERE ino=?1",
    [SQL_INODE_LIST] = "SELECT ino FROM inode ORDER BY ino",
    [SQL_INODE_LARGEST] = "SELECT ino FROM inode WHERE size>4096 ORDER BY size DESC LIMIT ?1",
    /* O_TMPFILE, and files that were removed during a rewrite. */
    [SQL_INODE_NAMELESS] = "SELECT ino FROM inode WHERE nlink=0 AND ino IN "
                           "(SELECT ino FROM dentry WHERE parent=0 UNION SELECT ino FROM rewrite)",

    [SQL_DENTRY_GET] = "SELECT ino, cookie FROM dentry WHERE parent=?1 AND name=?2",
    [SQL_DENTRY_PUT] = "INSERT INTO dentry(parent, name, ino, cookie) VALUES(?1,?2,?3,?4)",
    [SQL_DENTRY_DELETE] = "DELETE FROM dentry WHERE parent=?1 AND name=?2",
    [SQL_DENTRY_ANY] = "SELECT 1 FROM dentry WHERE parent=?1 LIMIT 1",
    [SQL_DENTRY_LIST] = "SELECT d.name, d.cookie, d.ino, " INODE_COLUMNS
                        " FROM dentry d INDEXED BY dentry_order JOIN inode i ON i.ino = d.ino "
                        "WHERE d.parent=?1 AND d.cookie>?2 ORDER BY d.cookie",
    [SQL_DENTRY_NAMES] = "SELECT name, ino, cookie FROM dentry WHERE parent=?1",
    [SQL_DENTRY_FROM] = "SELECT ino FROM dentry WHERE parent=?1 AND name>=?2 ORDER BY name LIMIT 1",
    [SQL_DENTRY_NEXT] =
        "SELECT name, ino FROM dentry WHERE parent=?1 AND name>=?2 ORDER BY name LIMIT 1",
    [SQL_DENTRY_SHM] = "SELECT parent, name, ino FROM dentry WHERE substr(name, -4)=x'2d73686d' "
                       "OR substr(name, -5)=CAST('-lock' AS BLOB) OR name=CAST('lock.mdb' AS BLOB)",
    [SQL_DENTRY_OF] = "SELECT parent, name FROM dentry WHERE ino=?1 ORDER BY parent, name",
    [SQL_LOOKUP] =
        "SELECT i.ino, " INODE_COLUMNS ", head FROM dentry d JOIN inode i ON i.ino = d.ino "
        "WHERE d.parent=?1 AND d.name=?2",

    [SQL_NAMES_REACHED] = "SELECT parent FROM names WHERE ino=0",
    [SQL_NAMES_BEGIN] = "INSERT INTO names(ino, parent, name) VALUES(0, 0, x'')",
    [SQL_NAMES_ADD] = "INSERT OR IGNORE INTO names(ino, parent, name) "
                      "SELECT ino, parent, name FROM dentry WHERE " NAMES_LEFT "LIMIT 1000",
    [SQL_NAMES_ADVANCE] = "UPDATE names SET (parent, name)="
                          "(SELECT parent, name FROM (SELECT parent, name FROM dentry "
                          "WHERE " NAMES_LEFT "LIMIT 1 OFFSET 999) "
                          "UNION ALL SELECT 9223372036854775807, x'' LIMIT 1) WHERE ino=0",
    [SQL_NAME_LIST] = "SELECT parent, name FROM names WHERE ino=?1 ORDER BY parent, name",
    [SQL_NAME_PUT] = "INSERT OR IGNORE INTO names(ino, parent, name) VALUES(?1,?2,?3)",
    [SQL_NAME_DELETE] = "DELETE FROM names WHERE ino=?1 AND parent=?2 AND name=?3",
    [SQL_PATH_FILL] = "SELECT parent, name, ino FROM dentry WHERE (parent, name) > (?1, ?2) "
                      "ORDER BY parent, name LIMIT ?3",
    [SQL_PATH_NEXT] = "SELECT parent, name FROM temp.path WHERE ino=?1 "
                      "AND (parent, name) > (?2, ?3) ORDER BY parent, name LIMIT 1",
    [SQL_PATH_PUT] = "INSERT OR IGNORE INTO temp.path(ino, parent, name) VALUES(?1,?2,?3)",
    [SQL_PATH_DELETE] = "DELETE FROM temp.path WHERE ino=?1 AND parent=?2 AND name=?3",

    [SQL_XATTR_GET] = "SELECT hash, value FROM xattr WHERE ino=?1 AND name=?2",
    [SQL_XATTR_LIST] = "SELECT name, length(value) FROM xattr WHERE ino=?1 ORDER BY name",
    [SQL_XATTR_HASHES] = "SELECT name, hash FROM xattr WHERE ino=?1",
    [SQL_XATTR_VALUES] = "SELECT name, value FROM xattr WHERE ino=?1",
    [SQL_XATTR_PUT] = "INSERT INTO xattr(ino, name, hash, value) VALUES(?1,?2,?3,?4)",
    [SQL_XATTR_DELETE] = "DELETE FROM xattr WHERE ino=?1 AND name=?2",
    [SQL_XATTR_DELETE_ALL] = "DELETE FROM xattr WHERE ino=?1",

    [SQL_LOCK_GET] = "SELECT " LOCK_COLUMNS " FROM lock WHERE ino=?1 AND kind=?2 AND session=?3 "
                     "AND owner=?4 AND first<=?5 ORDER BY first DESC LIMIT 1",
    [SQL_LOCK_LIST] = "SELECT " LOCK_COLUMNS " FROM lock WHERE ino=?1 AND kind=?2 AND first<=?4 "
                      "AND last>=?3",
    [SQL_LOCK_LIST_OWNER] = "SELECT " LOCK_COLUMNS " FROM lock WHERE session=?1 AND owner=?2 "
                            "AND kind=?3",
    [SQL_LOCK_OF_SESSION] = "SELECT " LOCK_COLUMNS " FROM lock WHERE session=?1 LIMIT 1",
    [SQL_LOCK_NTH_OF_FILE] = "SELECT 1 FROM lock WHERE ino=?1 AND kind=?2 LIMIT 1 OFFSET ?3",
    [SQL_LOCK_NTH_OF_OWNER] = "SELECT 1 FROM lock INDEXED BY lock_owner "
                              "WHERE session=?1 AND owner=?2 LIMIT 1 OFFSET ?3",
    [SQL_LOCK_NTH_OF_SESSION] = "SELECT 1 FROM lock WHERE session=?1" SKIPPING,
    [SQL_LOCK_OF_VOLUME] = "SELECT 1 FROM lease l JOIN credential c ON c.id=l.node "
                           "WHERE c.volume=?2 AND l.session IN (SELECT session FROM lock "
                           "WHERE ino=?1 UNION SELECT session FROM lock_wait WHERE ino=?1)",
    [SQL_TOMBSTONE_LAST] = "SELECT owner FROM lock WHERE session=?1 ORDER BY owner DESC LIMIT 1",
    [SQL_TOMBSTONE_FIND] = "SELECT 1 FROM lock WHERE ino=?1 AND kind=6 AND session=?2",
    [SQL_LOCK_SHM_USER] = "SELECT u.ino, u.kind, u.session, u.owner, u.first, u.last, "
                          "u.exclusive, u.pid FROM lock d CROSS JOIN lock u ON u.ino=d.owner "
                          "AND u.kind=0 AND u.session<>?2 WHERE d.ino=?1 AND d.kind=4 LIMIT 1",
    [SQL_LOCK_HOLDERS] = "SELECT node, session, number FROM lease l WHERE " LEASE_HOLDS,
    [SQL_LOCK_PUT] = "INSERT INTO lock(" LOCK_COLUMNS ") VALUES(?1,?2,?3,?4,?5,?6,?7,?8)",
    [SQL_LOCK_DELETE] = "DELETE FROM lock WHERE ino=?1 AND kind=?2 AND session=?3 AND owner=?4 "
                        "AND first=?5",
    [SQL_LOCK_WAIT_ALL] = "SELECT " WAIT_COLUMNS " FROM lock_wait",
    [SQL_LOCK_WAIT_LIST] = "SELECT " WAIT_COLUMNS " FROM lock_wait WHERE ino=?1 AND kind=?2 "
                           "ORDER BY waiting, place",
    [SQL_LOCK_WAIT_FROM_CLASS] =
        "SELECT " WAIT_COLUMNS " FROM lock_wait INDEXED BY lock_wait_class "
        "WHERE ino=?1 AND kind=?2 AND (first, last, exclusive) >= (?3, ?4, ?5) "
        "ORDER BY first, last, exclusive, waiting, place",
    [SQL_LOCK_WAIT_IN_CLASS] = LATER_IN_CLASS("lock_wait_class") " ORDER BY place",
    [SQL_LOCK_WAIT_OF_OWNER] = LATER_IN_CLASS("lock_wait_owner") " AND session=?7 AND owner=?8",
    [SQL_LOCK_WAIT_AT] = "SELECT 1 FROM lock_wait WHERE ino=?1 AND kind=?2 AND waiting IN (0,1) "
                         "AND place=?3",
    [SQL_LOCK_WAIT_GET] = "SELECT " WAIT_COLUMNS " FROM lock_wait WHERE session=?1 "
                          "AND ticket BETWEEN ?2 AND ?3 LIMIT 1",
    [SQL_LOCK_WAIT_NEXT_INO] = "SELECT ino FROM lock_wait WHERE ino>?1 ORDER BY ino LIMIT 1",
    [SQL_LOCK_WAIT_NTH_OF_SESSION] = "SELECT 1 FROM lock_wait WHERE session=?1" SKIPPING,
    [SQL_LOCK_WAIT_PUT] = "INSERT INTO lock_wait(" WAIT_COLUMNS ") "
                          "VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11)",
    [SQL_LOCK_WAIT_DELETE] = "DELETE FROM lock_wait WHERE session=?1 AND ticket=?2",
    [SQL_LEASE_GET] = "SELECT node, number FROM lease WHERE session=?1",
    [SQL_LEASE_PUT] = "REPLACE INTO lease(session, node, number) VALUES(?1,?2,?3)",
    [SQL_LEASE_NEXT_UNUSED] = "SELECT session FROM lease l WHERE node=?1 AND session>?2 "
                              "AND NOT (" LEASE_HOLDS ") ORDER BY session LIMIT 1",
    [SQL_LEASE_DELETE] = "DELETE FROM lease WHERE session=?1",

    [SQL_REWRITE_LIST] = "SELECT ino, place, session, number, since FROM rewrite",
    [SQL_REWRITE_HAS_TURN] = "SELECT 1 FROM rewrite WHERE ino=?1 AND session=?2 AND since<>0",
    [SQL_REWRITE_PUT] =
        "REPLACE INTO rewrite(ino, place, session, number, since) VALUES(?1,?2,?3,?4,?5)",
    [SQL_REWRITE_DELETE] = "DELETE FROM rewrite WHERE ino=?1 AND place=?2",
    [SQL_REWRITE_OF_SESSION] =
        "SELECT ino FROM rewrite WHERE session=?1 AND ino>?2 ORDER BY ino LIMIT 1",
    /* None if the session has a row for the file ?2 already. */
    [SQL_REWRITE_NTH_OF_SESSION] = "SELECT 1 FROM rewrite WHERE session=?1 AND NOT EXISTS"
                                   "(SELECT 1 FROM rewrite WHERE ino=?2 AND session=?1)" SKIPPING,
    [SQL_REWRITE_OF_OTHERS] = "SELECT 1 FROM rewrite WHERE ino=?1 AND session<>?2",
    [SQL_REWRITE_OVERDUE] =
        "SELECT ino, session, number, since FROM rewrite WHERE since BETWEEN 1 AND ?1",
    [SQL_REWRITE_STREAMS] = "SELECT ino FROM rewrite WHERE ino BETWEEN ?1 AND ?2 AND place>=1<<62",

    [SQL_EXPIRY_GET] = "SELECT ttl, changed, session, lease FROM expiry WHERE ino=?1",
    [SQL_EXPIRY_PUT] = "INSERT INTO expiry(ino, ttl, changed, session, lease) "
                       "VALUES(?1,?2,?3,?4,?5)",
    [SQL_EXPIRY_DELETE] = "DELETE FROM expiry WHERE ino=?1",
    [SQL_EXPIRY_NEXT_TTL] = "SELECT ttl FROM expiry WHERE ttl>?1 ORDER BY ttl LIMIT 1",
    [SQL_EXPIRY_OLD] = "SELECT ino, changed FROM expiry WHERE ttl=?1 AND changed<=?2 "
                       "ORDER BY changed",
    /* With > in place of >=, SQLite would step through all rows that equal the pair. */
    [SQL_EXPIRY_NEXT_LEASE] = "SELECT session, lease, EXISTS(SELECT 1 FROM lease l "
                              "WHERE l.session=e.session AND l.number=e.lease) FROM expiry e "
                              "WHERE (session, lease)>=(?1, ?2) ORDER BY session, lease LIMIT 1",
    [SQL_EXPIRY_HELD] = "SELECT ino, changed FROM expiry WHERE session=?1 AND lease=?2",

    [SQL_TICK_LIST] = "SELECT log_index, elapsed FROM tick ORDER BY log_index DESC",
    [SQL_TICK_PUT] = "INSERT INTO tick(log_index, elapsed) VALUES(?1,?2)",
    [SQL_TICK_DELETE] = "DELETE FROM tick WHERE log_index=?1",

    [SQL_DOWNTIME_LIST] = "SELECT * FROM downtime WHERE slot BETWEEN ?1 AND ?2",
    [SQL_DOWNTIME_PUT] = "REPLACE INTO downtime VALUES(?1,?2,?3,?4)",
    [SQL_DOWNTIME_AROUND] = "SELECT 1 FROM downtime WHERE since<?1 AND ?1<until",

    [SQL_VOLUME_FROM] = "SELECT * FROM volume WHERE id>=?1 ORDER BY id",
    [SQL_VOLUME_COUNT] = "SELECT count(*) FROM volume WHERE id>0",
    [SQL_VOLUME_PUT] = "REPLACE INTO volume VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10)",
    [SQL_VOLUME_DELETE] = "DELETE FROM volume WHERE id=?1",
    [SQL_CREDENTIAL_GET] = "SELECT * FROM credential WHERE id=?1",
    [SQL_CREDENTIAL_BY_NAME] = "SELECT * FROM credential WHERE name=?1",
    [SQL_CREDENTIAL_BY_SECRET] = "SELECT * FROM credential WHERE secret=?1",
    [SQL_CREDENTIAL_LIST] = "SELECT * FROM credential ORDER BY name",
    [SQL_CREDENTIAL_COUNT] = "SELECT count(*) FROM credential",
    [SQL_CREDENTIAL_PUT] = "INSERT INTO credential VALUES(?1,?2,?3,?4,?5)",
    [SQL_CREDENTIAL_DELETE] = "DELETE FROM credential WHERE id=?1",

    [SQL_WITHHELD_EXISTS] = "SELECT 1 FROM sqlite_schema WHERE name='withheld'",
    [SQL_WITHHELD_ANY] = "SELECT ino FROM withheld LIMIT 1",
    [SQL_WITHHELD_BYTES] =
        "SELECT at + length(effect) FROM withheld WHERE ino=?1 ORDER BY at DESC LIMIT 1",
    [SQL_WITHHELD_ADD] = "INSERT INTO withheld VALUES(?1,?2,?3,?4)",
    [SQL_WITHHELD_COUNT] = "SELECT count(*) FROM withheld WHERE at=0",
    [SQL_WITHHELD_SINCE] = "SELECT entry FROM withheld WHERE ino=?1 AND at=0",
    [SQL_WITHHELD_NAMES_SINCE] = "SELECT min(entry) FROM withheld_name CROSS JOIN withheld "
                                 "USING(ino) WHERE parent=?1 AND at=0",
    [SQL_WITHHELD_LIST] = "SELECT effect FROM withheld WHERE ino=?1 ORDER BY at",
    [SQL_WITHHELD_DELETE] = "DELETE FROM withheld WHERE ino=?1",
    [SQL_WITHHELD_NAME_GET] = "SELECT ino, cookie FROM withheld_name WHERE parent=?1 AND name=?2",
    [SQL_WITHHELD_NAME_PUT] = "INSERT OR REPLACE INTO withheld_name VALUES(?1,?2,?3,?4,"
                              "(SELECT ino FROM dentry WHERE parent=?1 AND name=?2),?5)",
    [SQL_WITHHELD_NAME_DELETE] = "DELETE FROM withheld_name WHERE parent=?1 AND name=?2",
    [SQL_WITHHELD_NAMES_LIST] = "SELECT effect FROM withheld_name WHERE ino=?1 ORDER BY cookie",
    [SQL_WITHHELD_DIR_GET] = "SELECT names FROM withheld_dir WHERE ino=?1",
    [SQL_WITHHELD_DIR_PUT] = "REPLACE INTO withheld_dir VALUES(?1,?2)",
    [SQL_WITHHELD_DIR_DELETE] = "DELETE FROM withheld_dir WHERE ino=?1",
    [SQL_WITHHELD_STAND_INS] = "SELECT count(*) FROM withheld_name w CROSS JOIN dentry d "
                               "USING(parent, name) WHERE stand_in=?1 AND d.ino=?1",
    [SQL_BODY_GET] = "SELECT hash, data FROM content WHERE ino=?1 AND n=?2 AND live",
    [SQL_BODY_LIST] = "SELECT n, data FROM content WHERE ino=?1 AND n BETWEEN ?2 AND ?3 AND live",
    [SQL_BODY_PUT] = "REPLACE INTO body(ino, n, hash, data) VALUES(?1,?2,?3,?4)",
    /* Of a row that keeps its size, SQLite writes only the pages that change. */
    [SQL_BODY_UPDATE] = "UPDATE body SET hash=?3, data=?4 WHERE ino=?1 AND n=?2",
    /* To compare a row with where a range ends, SQLite would read all of it: the caller does. */
    [SQL_BODY_HASHES] = "SELECT ino, n, hash FROM body WHERE (ino, n) >= (?1, ?2) "
                        "ORDER BY ino, n",
    [SQL_BODY_DELETE] = "DELETE FROM body WHERE ino=?1 AND n=?2",
    /* Garbage or not: for who has a removed file open. */
    [SQL_BODY_LEFT] = "SELECT data FROM body WHERE ino=?1 AND n=?2",
    [SQL_BODY_NEXT] = "SELECT n, length(data) FROM body WHERE ino=?1 AND n>=?2 "
                      "AND length(data)>1 ORDER BY n LIMIT 1",
    [SQL_BODY_EVICT] = "UPDATE body SET data=0 WHERE ino=?1 AND n=?2",

    [SQL_BODY_IS_OLD] = "SELECT 1 FROM sqlite_schema WHERE name='body' AND type='table' "
                        "AND sql LIKE '%WITHOUT ROWID'",
    [SQL_BODY_IS_MOVED] = "SELECT 1 FROM sqlite_schema WHERE name='body_before'",

    [SQL_HAS_TABLE] = "SELECT 1 FROM sqlite_schema WHERE name=CAST(?1 AS TEXT)",
    [SQL_SCRUB_INODES] = "SELECT ino, 0, " INODE_COLUMNS ", head FROM inode WHERE ino>=?1 "
                         "ORDER BY ino" SKIPPING,
    [SQL_SCRUB_DENTRY_NAMES] = "SELECT parent, name, name, ino, cookie FROM dentry "
                               "WHERE (parent, name) >= (?1, ?2) ORDER BY parent, name" SKIPPING,
    [SQL_SCRUB_DENTRY_COOKIES] =
        "SELECT parent, cookie, name, ino, cookie "
        "FROM dentry INDEXED BY dentry_order "
        "WHERE (parent, cookie) >= (?1, ?2) ORDER BY parent, cookie" SKIPPING,
    [SQL_SCRUB_XATTRS] = "SELECT ino, name, hash, value FROM xattr WHERE (ino, name) >= (?1, ?2) "
                         "ORDER BY ino, name" SKIPPING,
    [SQL_SCRUB_EXPIRY] = "SELECT ino, 0, ttl, changed, session, lease FROM expiry WHERE ino>=?1 "
                         "ORDER BY ino" SKIPPING,
    [SQL_SCRUB_BODY] = "SELECT ino, n, hash FROM body WHERE (ino, n) >= (?1, ?2) "
                       "ORDER BY ino, n" SKIPPING,
    [SQL_SCRUB_LOCKS] = "SELECT " LOCK_COLUMNS " FROM lock",
    [SQL_SCRUB_LEASES] = "SELECT session, node, number FROM lease",
    [SQL_SCRUB_META] = "SELECT 0, 0, 0, (SELECT format<>3 FROM meta) "
                       "OR NOT EXISTS(SELECT 1 FROM progress WHERE slot=-1)",
    [SQL_SCRUB_CONFIG] =
        "SELECT log_index, data, (SELECT b FROM progress WHERE slot=-1) FROM config",
    [SQL_SCRUB_LOCK_KEYS] =
        LOCK_KEYS_IN("sqlite_autoindex_lock_1", "ino, kind, session", "lock_owner"),
    [SQL_SCRUB_LOCK_OWNERS] =
        LOCK_KEYS_IN("lock_owner", "session, owner, ino", "sqlite_autoindex_lock_1"),
    [SQL_SCRUB_LOCK_TICKETS] =
        INDEX_AGREES("lock_wait", "lock_wait_ticket", "session, ticket, ino, kind, waiting, place"),
    [SQL_SCRUB_LOCK_CLASSES] = INDEX_AGREES("lock_wait", "lock_wait_class",
                                            "ino, kind, first, last, exclusive, waiting, place"),
    [SQL_SCRUB_LOCK_WAIT_OWNERS] =
        INDEX_AGREES("lock_wait", "lock_wait_owner", "session, owner, ino, kind, waiting, place"),
    [SQL_SCRUB_GARBAGE] = "SELECT ino, first, 0, 1 FROM garbage " /* it shows in the fingerprint */
                          "WHERE (ino, first) > (?1, ?2) ORDER BY ino, first",
    [SQL_SCRUB_XATTR_KEYS] = "SELECT rowid, 0, 0, rowid=(SELECT rowid FROM xattr "
                             "WHERE ino=x.ino AND name=x.name) FROM xattr x "
                             "WHERE rowid>?1 ORDER BY rowid",
    [SQL_SCRUB_BODY_KEYS] = BODY_KEYS_IN("sqlite_autoindex_body_1", "sqlite_autoindex_body_2"),
    [SQL_SCRUB_BODY_HASHES] = BODY_KEYS_IN("sqlite_autoindex_body_2", "sqlite_autoindex_body_1"),
    [SQL_SCRUB_NAMES] = "SELECT ino, parent, 0, ino=0 OR ino=(SELECT ino FROM dentry "
                        "WHERE parent=n.parent AND name=n.name) FROM names n "
                        "WHERE (ino, parent) > (?1, ?2) ORDER BY ino, parent",
    [SQL_SCRUB_NAMED] =
        "SELECT parent, cookie, 0, (parent, name) > (SELECT parent, name FROM names WHERE ino=0) "
        "OR EXISTS(SELECT 1 FROM names WHERE ino=d.ino AND parent=d.parent AND name=d.name) "
        "FROM dentry d INDEXED BY dentry_order WHERE EXISTS(SELECT 1 FROM names WHERE ino=0) "
        "AND (parent, cookie) > (?1, ?2) ORDER BY parent, cookie",
    [SQL_SCRUB_EXPIRY_INDEXED] =
        "SELECT ino, 0, 0, " EXPIRY_IS_INDEXED " FROM expiry e WHERE ino>?1 ORDER BY ino",
    [SQL_SCRUB_EXPIRY_AGES] = EXPIRY_AFTER("expiry_age", "ttl", "changed"),
    [SQL_SCRUB_EXPIRY_HOLDERS] = EXPIRY_AFTER("expiry_holder", "session", "lease"),

    [SQL_GARBAGE_ANY] = "SELECT ino, first, last FROM garbage ORDER BY ino, first",
    [SQL_GARBAGE_AT] = "SELECT ino, first, last FROM garbage WHERE ino=?1 AND first<=?2 "
                       "ORDER BY first DESC LIMIT 1",
    [SQL_GARBAGE_LIST] = "SELECT first, last FROM garbage WHERE ino=?1 ORDER BY first",
    [SQL_GARBAGE_PUT] = "INSERT INTO garbage(ino, first, last) VALUES(?1,?2,?3)",
    [SQL_GARBAGE_DELETE] = "DELETE FROM garbage WHERE ino=?1 AND first=?2",
    [SQL_GARBAGE_DELETE_WITHIN] = "DELETE FROM garbage WHERE ino=?1 AND first BETWEEN ?2 AND ?3",
    [SQL_GARBAGE_ROWS] = "SELECT ino, n FROM body WHERE (ino, n) >= (?1, ?2) ORDER BY ino, n",
    [SQL_GARBAGE_FREE] = "DELETE FROM body WHERE ino=?1 AND n BETWEEN ?2 AND ?3",
};

int sql_errno(int rc)
{
    switch (rc & 0xff) {
    case SQLITE_FULL:
        return -ENOSPC;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return -EUCLEAN;
    case SQLITE_NOMEM:
        report_fatal("SQLite ran out of memory; raise the memory limit or stop other processes, "
                     "then restart");
    default:
        if (rc == SQLITE_IOERR_SHMLOCK)
            return -EBUSY;
        return rc == SQLITE_IOERR_DATA ? -EUCLEAN : -EIO;
    }
}

int sql_error_of(struct sql *sql, int rc)
{
    int system = (rc & 0xff) == SQLITE_CANTOPEN ? sqlite3_system_errno(sql->db) : 0;
    return system ? -system : sql_errno(rc);
}

static void fail(struct sql *sql, int rc)
{
    if (sql->error == 0)
        sql->error = waiting_is_allowed() ? sql_error_of(sql, sqlite3_extended_errcode(sql->db))
                                          : -EAGAIN;     /* for another thread to find out */
    if (sql->error == -EIO && rc != SQLITE_IOERR_READ && /* which the VFS has reported */
        report_is_due(&sql->reported_us))
        report_error("store: %s (%s)", sqlite3_errmsg(sql->db), sqlite3_errstr(rc));
}

int sql_open(struct sql *sql, const char *path, int flags)
{
    *sql = (struct sql){0};
    int rc = sqlite3_open_v2(path, &sql->db, flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE,
                             VFS_NAME);
    if (rc == SQLITE_OK) {
        sqlite3_busy_timeout(sql->db, SQL_BUSY_MS);
        return 0;
    }
    int error = sql_error_of(sql, rc);
    sqlite3_close(sql->db);
    sql->db = NULL;
    return error;
}

int sql_open_alone(struct sql *sql, const char *path)
{
    sqlite3_str *text = sqlite3_str_new(NULL);
    sqlite3_str_appendall(text, "file:");
    for (; *path; path++) /* any byte may have a meaning in a URI */
        sqlite3_str_appendf(text, "%%%02x", (unsigned char)*path);
    sqlite3_str_appendall(text, "?immutable=1");
    char *uri = sqlite3_str_finish(text);
    int error = uri ? sql_open(sql, uri, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI) : -ENOMEM;
    sqlite3_free(uri);
    return error;
}

void sql_close(struct sql *sql)
{
    for (int i = 0; i < SQL_STATEMENTS; i++)
        sqlite3_finalize(sql->statements[i]);
    int rc = sqlite3_close(sql->db);
    assert(rc == SQLITE_OK);
    *sql = (struct sql){0};
}

int sql_exec(struct sql *sql, const char *text)
{
    int rc = sqlite3_exec(sql->db, text, NULL, NULL, NULL);
    return rc == SQLITE_OK ? 0 : sql_error_of(sql, rc);
}

void sql_begin(struct sql *sql, bool write)
{
    sql->error = 0;
    sql_run(sql, sql_get(sql, write ? SQL_BEGIN_WRITE : SQL_BEGIN));
}

bool sql_begin_at_once(struct sql *sql)
{
    sql->error = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_BEGIN_WRITE);
    sqlite3_busy_timeout(sql->db, 0);
    bool begun = sql->error == 0 && sqlite3_step(s) == SQLITE_DONE;
    sqlite3_busy_timeout(sql->db, SQL_BUSY_MS);
    sql_done(s);
    sql->error = 0;
    return begun;
}

int sql_end(struct sql *sql)
{
    if (sql->error == 0)
        sql_run(sql, sql_get(sql, SQL_COMMIT));
    int error = sql->error;
    if (error && !sqlite3_get_autocommit(sql->db)) {
        sql->error = 0;
        sql_run(sql, sql_get(sql, SQL_ROLLBACK));
    }
    sql->error = 0;
    return error;
}

/*
 * Dirty pages stay in memory meanwhile. Before 3.50.2, SQLite writes frames without checksums to
 * the write-ahead log after it has rolled back a savepoint within which pages were spilled.
 */
void sql_savepoint(struct sql *sql)
{
    if (sql->error == 0)
        sql->error = sql_exec(sql, "PRAGMA cache_spill=1000000000");
    sql_run(sql, sql_get(sql, SQL_SAVEPOINT));
}

void sql_release(struct sql *sql, bool roll_back)
{
    if (roll_back)
        sql_run(sql, sql_get(sql, SQL_SAVEPOINT_ROLLBACK));
    sql_run(sql, sql_get(sql, SQL_SAVEPOINT_RELEASE));
    (void)sql_exec(sql, "PRAGMA cache_spill=1"); /* the default: when the cache is full */
}

sqlite3_stmt *sql_get(struct sql *sql, enum sql_statement which)
{
    if (!sql->statements[which] && sql->error == 0) {
        int rc = sqlite3_prepare_v3(sql->db, texts[which], -1, SQLITE_PREPARE_PERSISTENT,
                                    &sql->statements[which], NULL);
        if (rc != SQLITE_OK)
            fail(sql, rc);
    }
    return sql->statements[which];
}

void sql_bind_u64(struct sql *sql, sqlite3_stmt *s, int at, uint64_t v)
{
    if (sql->error)
        return;
    int rc = sqlite3_bind_int64(s, at, (sqlite3_int64)v);
    assert(rc == SQLITE_OK);
}

void sql_bind_blob(struct sql *sql, sqlite3_stmt *s, int at, const void *data, size_t bytes)
{
    if (sql->error)
        return;
    /* A NULL pointer would bind NULL, which is not the empty blob. */
    int rc = sqlite3_bind_blob64(s, at, bytes ? data : "", bytes, SQLITE_STATIC);
    assert(rc == SQLITE_OK);
}

/* Not in a database in memory; and what begins or ends a transaction has no parameters. */
static bool may_read_file(struct sql *sql, sqlite3_stmt *s)
{
    const char *path = sqlite3_db_filename(sql->db, "main");
    return path && *path && sqlite3_bind_parameter_count(s) > 0;
}

bool sql_step(struct sql *sql, sqlite3_stmt *s)
{
    if (sql->error)
        return false;
    bool uncached = !waiting_is_allowed() && rare(RARE_UNCACHED_PAGE) && may_read_file(sql, s);
    int rc = uncached ? SQLITE_IOERR_READ : sqlite3_step(s);
    if (rc != SQLITE_ROW && rc != SQLITE_DONE)
        fail(sql, rc);
    return rc == SQLITE_ROW;
}

void sql_done(sqlite3_stmt *s)
{
    if (s)
        sqlite3_reset(s);
}

void sql_run(struct sql *sql, sqlite3_stmt *s)
{
    bool row = sql_step(sql, s);
    assert(!row);
    sql_done(s);
}

uint64_t sql_number(struct sql *sql, enum sql_statement which, uint64_t first, uint64_t second)
{
    const uint64_t parameters[] = {first, second};
    sqlite3_stmt *s = sql_get(sql, which);
    for (int i = 0; i < 2 && i < sqlite3_bind_parameter_count(s); i++)
        sql_bind_u64(sql, s, i + 1, parameters[i]);
    uint64_t number = sql_step(sql, s) ? sql_u64(s, 0) : 0;
    sql_done(s);
    return number;
}

uint64_t sql_u64(sqlite3_stmt *s, int column)
{
    return (uint64_t)sqlite3_column_int64(s, column);
}
