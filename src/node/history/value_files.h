/* SPDX-License-Identifier: MIT */
/*
 * value_files.h - the content of the archive's large values, in a file each:
 * DIR/history.db-values/ID.
 *
 * SQLite would write a value twice, to its write-ahead log and to the database. A file is written
 * once, and removing it returns its space at once.
 *
 * The value's item has its record without the content. A row of the table `file`, with the item's
 * id, has the content's size and checksum. Files are not synced, and are made and removed before
 * the transaction commits. So a crash may leave a file without a row, or a row whose file is
 * missing or incomplete. Either is removed: when the archive is opened, or when the checksum fails.
 * The value is then missing like an evicted one; the record of its change stays.
 *
 * Any other failure is the archive's error.
 *
 * Thread: the one that has the archive. Only archive.c makes and removes files.
 */
#ifndef RAFTFS_NODE_HISTORY_VALUE_FILES_H
#define RAFTFS_NODE_HISTORY_VALUE_FILES_H

#include "node/history/archive.h"

#define VALUE_FILES_SUFFIX "-values" /* of the directory, after the archive's path */

enum { VALUE_FILES_LEAST_BYTES = 64 * 1024 }; /* a smaller value is not worth a file */

/* Makes the files agree with the rows, and sets a->value_bytes. */
void value_files_open(struct archive *a);

void value_files_put(struct archive *a, uint64_t id, const void *data, size_t bytes);

/* Replaces the content of `out`. False: the item has no file, or a bad one and is now removed. */
bool value_files_get(struct archive *a, uint64_t id, struct array *out);

/* Those of the items from `first` to `last`. */
void value_files_remove(struct archive *a, uint64_t first, uint64_t last);

/* Of an archive that is not open. */
void value_files_delete(const char *archive_path);
uint64_t value_files_bytes(const char *archive_path);

#endif
