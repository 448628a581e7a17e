/* SPDX-License-Identifier: MIT */
/*
 * schema.h - the tables of store.db, and making or checking them.
 *
 *     meta      what never changes: format version, incarnation (0: nobody's yet, as in a snapshot)
 *     progress  how far applying got: the state, the feature level, sessions and results, each in a
 *               row with a slot
 *     config    the configuration that was applied last, as the log holds it
 *     inode     attributes; `dotdot` is a directory's parent, a device's number, or how many holes
 *               a file has and, 2^25 times that, who wrote it last; `head` is the content's first
 *               chunk, as long as that has no more than TREE_HEAD_BYTES; bits 18 to 27 of `mode`
 *               are store_attr.ordinal, bits 28 to 59 the volume
 *     body      all other content of files and symlinks, a chunk of STORE_CHUNK_BYTES a row
 *     garbage   which rows of `body` are nothing any more, and are still to be freed (garbage.h)
 *     xattr     extended attributes (xattrs.h), of the inodes that have bit 16 of `mode`
 *     lock      who holds or awaits which bytes of which file (apply/lock_table.h)
 *     lock_wait the queue of waiters for each file (locks/lock_queue.h)
 *     lease     under which number a session holds its locks
 *     expiry    files that go by themselves (apply/expiry.h)
 *     tick      how much time had passed at which index (apply/elapsed.h)
 *     rewrite   claims on files that are being rewritten (apply/rewrites.h); the mark is bit 17
 *               of `mode`
 *     volume    totals and quotas of each volume (volumes.h); the bits of `any_symlinks` above the
 *               lowest are store_volume.stamp
 *     credential  the clients' keys (credentials.h)
 *     downtime  times in which the log has no command (downtimes.h)
 *     names     from an inode to its names, where files expire (inode_names.h)
 *     dentry    (parent, name) -> inode; `cookie` orders a directory for readdir and never changes
 *     snapshot  only in a snapshot: its id
 *
 * What a small change rewrites lies together, because each batch costs the pages that it touches:
 * an inode with its small content on one, all of a batch's progress on another. What the parts mean
 * is shown by views, which are not for the busy:
 *
 *     state     applied index and term, the last stamp, counters, totals, fingerprint; slot 0
 *     session   (incarnation, boot), and the lowest sequence number that it still waits for
 *     result    what a session's commands came to, for the ones that are sent again
 *     chunk     all content; a missing row or tail reads as zeroes
 *     content   body; what is not `live` is garbage. For the busy, too
 *
 * Format 2 has neither garbage nor `content`. A store of that format is given them when it is
 * opened, a snapshot when it is made a store. Format 4 is 3 with a feature level above 0, so that a
 * release which knows no levels does not open it. The table `body` has two forms (body.h).
 */
#ifndef RAFTFS_STORE_SCHEMA_H
#define RAFTFS_STORE_SCHEMA_H

#include <stdint.h>

#include "store/sqlite/sql.h"
#include "store/types.h"

enum { SCHEMA_FORMAT = 3, SCHEMA_OLDEST_FORMAT = 2, SCHEMA_LEVEL_FORMAT = 4 };

/* Format 4 while content is shed (snapshot/evict.h), which earlier releases would read as data. */
enum { SCHEMA_EVICTED_FORMAT = 104 };

/* Before 3.45 SQLite would stop at 4 TiB; for each connection that makes a database grow. */
#define SCHEMA_MOST_PAGES "PRAGMA max_page_count=4294967294"

/* Makes the tables in an empty database. 0 or a negative errno. */
int schema_create(struct sql *sql, uint64_t incarnation);

struct schema_meta {
    uint64_t format;
    uint64_t incarnation;
    uint64_t snapshot_id;      /* 0: no snapshot */
    uint64_t snapshot_cluster; /* 0: not recorded */
};

/* 0 or a negative errno: -EUCLEAN, if it is no store at all. */
int schema_read_meta(struct sql *sql, struct schema_meta *meta);

bool schema_is_known(uint64_t format);

/*
 * 0; -EPROTO (an unknown format), -ESTALE (another incarnation), other errors; with why. A store
 * that is nobody's yet is claimed, one of an older format brought to this one.
 */
int schema_check(struct sql *sql, const char *path, uint64_t incarnation,
                 char why[STORE_WHY_BYTES]);

/*
 * The database is this data directory's from now on, no snapshot, and of this format. 0 or a
 * negative errno.
 */
int schema_claim(struct sql *sql, uint64_t incarnation);

/*
 * Makes the empty database `to` a snapshot with this id: what the store at `path` shows now, row by
 * row, so that it holds neither free pages nor garbage. 0 or a negative errno.
 */
int schema_copy(struct sql *to, const char *path, uint64_t id, uint64_t cluster);

#endif
