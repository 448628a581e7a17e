/* SPDX-License-Identifier: MIT */
/*
 * waiting.h - which threads may block on the disk, or on locks that are held during I/O.
 *
 * By default all may. An event loop's thread may not (store_never_wait() in store.h): a call that
 * would block returns -EAGAIN, and is repeated on a thread that may block. Such a thread
 *
 * - reads only pages that are in the kernel's page cache. SQLite cannot tell beforehand which it
 *   needs, so reading any other page fails, and with it the transaction. This is done by replacing
 *   pread(2) through the system call hook of SQLite's VFS;
 * - writes nothing, so it cannot commit a transaction;
 * - takes a lock under which others do I/O only if it is free, and never sleeps for SQLite's locks:
 *   SQLite's own retries are immediate and few.
 *
 * It does not report errors: the thread that repeats the call gets the same one, and reports it.
 */
#ifndef RAFTFS_STORE_SQLITE_WAITING_H
#define RAFTFS_STORE_SQLITE_WAITING_H

#include <sqlite3.h>
#include <stdbool.h>

/* For store_never_wait(). */
void waiting_forbid(bool on);

/* Whether the calling thread may. */
bool waiting_is_allowed(void);

/* Hooks the reads of SQLite's Unix VFS. Call once, before it opens a file. */
int waiting_watch_reads(sqlite3_vfs *system);

#endif
