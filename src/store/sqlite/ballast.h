/* SPDX-License-Identifier: MIT */
/*
 * ballast.h - reserved disk space, for when the disk is full to the last byte.
 *
 * Committed entries must be applied, above all deletes, since only they free space. Free space does
 * not guarantee that: any other program may take it. So the file DIR/ballast reserves some. When a
 * write to store.db or its write-ahead log gets ENOSPC or EDQUOT, the ballast shrinks by one piece
 * and the write is retried. It grows back once there is free space.
 *
 * There is no ballast if the disk is too small, or if its filesystem cannot reserve space.
 *
 * Threads: any that may wait for the disk, unless stated.
 */
#ifndef RAFTFS_STORE_SQLITE_BALLAST_H
#define RAFTFS_STORE_SQLITE_BALLAST_H

#include <sqlite3.h>
#include <stdint.h>

#include "disk/file.h"

struct ballast;

/* Never returns NULL. After an error, ballast_cover() tries again. A member's yields to its log. */
struct ballast *ballast_open(const char *dir, bool is_member);
void ballast_close(struct ballast *ballast); /* or NULL; the file stays */

/* Its size, and whether it should and can grow. Any thread; never waits. */
int64_t ballast_bytes(const struct ballast *ballast);
bool ballast_is_due(const struct ballast *ballast, struct disk_space disk);

/* Resizes the ballast for the amount of WAL that awaits a checkpoint. */
void ballast_cover(struct ballast *ballast, int64_t waiting_bytes);

/* How much ballast_spare() can free in all. Any thread; never waits. */
int64_t ballast_spare_bytes(const struct ballast *ballast);

/* Frees one piece. False: only the write-ahead log's share is left. */
bool ballast_spare(struct ballast *ballast);

/* Frees one piece, of that share too. False: nothing is left. */
bool ballast_release(struct ballast *ballast);

/*
 * Writes to the database or its write-ahead log, shrinking the ballast if necessary. A database
 * write leaves the log its share. With a NULL ballast, it is a plain write. Returns SQLite's result
 * code, which is SQLITE_FULL for an exceeded quota too.
 */
int ballast_write_page(struct ballast *ballast, sqlite3_file *file, const void *data, int bytes,
                       int64_t offset);
int ballast_write_log(struct ballast *ballast, sqlite3_file *file, const void *data, int bytes,
                      int64_t offset);

#endif
