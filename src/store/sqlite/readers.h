/* SPDX-License-Identifier: MIT */
/*
 * readers.h - the pool of read-only connections behind the queries. Any thread.
 */
#ifndef RAFTFS_STORE_SQLITE_READERS_H
#define RAFTFS_STORE_SQLITE_READERS_H

#include "store/sqlite/sql.h"

struct readers;

enum { READERS_MOST = 18 };

/*
 * `path` is copied. The first connection is opened at once, more on demand. If another cannot be
 * opened (no descriptor, or the file is gone), the caller waits for an existing one. 0 or a
 * negative errno.
 */
int readers_open(struct readers **out, const char *path);
void readers_close(struct readers *r);

/*
 * A connection of one's own, waiting for one if all are busy; NULL with a negative errno. -EAGAIN:
 * there is none for a thread that never waits.
 */
struct sql *readers_take(struct readers *r, int *error);
void readers_give(struct readers *r, struct sql *sql);

/* Waits until all connections are idle, and blocks readers_take() until they are released. */
void readers_hold(struct readers *r);
void readers_let_go(struct readers *r);

/*
 * While they are held: closes all connections, and opens the first one again (0 or a negative
 * errno). After readers_refuse(), readers_take() fails with -EIO until they are released.
 */
void readers_disconnect(struct readers *r);
int readers_reconnect(struct readers *r);
void readers_refuse(struct readers *r);

#endif
