/* SPDX-License-Identifier: MIT */
/*
 * known_schema.h - whether a file from outside, such as a backup, has only raftfs's own schema.
 *
 * SQLite runs a file's views, triggers and index expressions, and any writer of the file can make
 * its checksums. So this comes before the first query. Any thread that may wait.
 */
#ifndef RAFTFS_STORE_TABLES_KNOWN_SCHEMA_H
#define RAFTFS_STORE_TABLES_KNOWN_SCHEMA_H

enum { KNOWN_SCHEMA_FOREIGN = 1 };

/*
 * 0, KNOWN_SCHEMA_FOREIGN or a negative errno. Further plain tables and their indexes pass: a later
 * release may add them at this feature level, and no statement here names them.
 */
[[nodiscard]] int known_schema_check(const char *path);

#endif
