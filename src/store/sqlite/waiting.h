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
#include <stdint.h>

/* For store_never_wait(). */
void waiting_forbid(bool on);

/* Whether the calling thread may. */
bool waiting_is_allowed(void);

/*
 * From now on the calling thread stores in *since_us when it begins each read, by clock_mono_us().
 * That tells a long query from one that the disk does not answer. NULL ends this.
 */
void waiting_publish(_Atomic(uint64_t) *since_us);

/* Stores 0 there, before a wait for another thread, whose progress is watched by itself. */
void waiting_excuse(void);

/* Hooks the reads of SQLite's Unix VFS. Call once, before it opens a file. */
int waiting_watch_reads(sqlite3_vfs *system);

#endif
