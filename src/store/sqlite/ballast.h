/* SPDX-License-Identifier: MIT */
/*
 * ballast.h - room that the store has even when its disk is full to the last byte.
 *
 * What is committed has to be applied, and removals above all, because only they make room. Free
 * space is no promise of that: any other program may take it. So a file, DIR/ballast, occupies
 * some. When a write to store.db or to its write-ahead log finds no room, the file gives a piece of
 * its own back to the disk, and the write is done over. Once there is room again, so is the file.
 *
 * There is none on a disk that is too small for it, or whose file system promises no room.
 *
 * Threads: any that may wait for the disk, save what says otherwise.
 */
#ifndef RAFTFS_STORE_SQLITE_BALLAST_H
#define RAFTFS_STORE_SQLITE_BALLAST_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/file.h"

struct ballast;

/* In this directory. Never NULL, and no error: it is tried again by ballast_cover(). */
struct ballast *ballast_open(const char *dir);
void ballast_close(struct ballast *ballast); /* or NULL; the file stays */

/* What it has, and whether some is missing for which the disk has room. Any thread; no waiting. */
int64_t ballast_bytes(const struct ballast *ballast);
bool ballast_is_due(const struct ballast *ballast, struct disk_space disk);

/* So much waits for a checkpoint: the ballast shrinks to fit, or grows if that is due. */
void ballast_cover(struct ballast *ballast, int64_t waiting_bytes);

/* Gives the disk a piece. False: only the write-ahead log's part is left. */
bool ballast_spare(struct ballast *ballast);

/*
 * Writes to the database, or to its write-ahead log, with the ballast's room if need be; of that,
 * the database leaves the log its part. Without a ballast (NULL) as SQLite does. SQLite's result
 * code.
 */
int ballast_write_page(struct ballast *ballast, sqlite3_file *file, const void *data, int bytes,
                       int64_t offset);
int ballast_write_log(struct ballast *ballast, sqlite3_file *file, const void *data, int bytes,
                      int64_t offset);

#endif
