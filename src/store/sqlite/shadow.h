/* SPDX-License-Identifier: MIT */
/*
 * shadow.h - keeps one state of the database readable while checkpoints go on (copy-on-write).
 *
 * A snapshot reads one state for as long as it takes to copy the tree. As a read transaction it
 * would block every checkpoint, and the WAL would grow without bound. So it takes no part in the
 * WAL at all. After a complete checkpoint the database file alone holds one state. A *shadow*
 * begins at that moment, and its readers open that file as immutable. Before a later checkpoint
 * overwrites a page for the first time, the old content goes to the shadow's own file, where those
 * readers find it.
 *
 * That file has no name, is sparse and is never synced. It holds each page at most once, and none
 * that the database has gained since. If it cannot be written, the shadow fails and the checkpoint
 * goes on: changes come before copies.
 *
 * While a shadow exists, no hole may be punched (holes.h) and no snapshot installed.
 *
 * Threads: any that may wait for the disk.
 */
#ifndef RAFTFS_STORE_SQLITE_SHADOW_H
#define RAFTFS_STORE_SQLITE_SHADOW_H

#include <pthread.h>
#include <stdint.h>

#include "base/list.h"

struct shadow;

/* The shadows of one database. */
struct shadows {
    pthread_mutex_t lock; /* held while a page is saved */
    struct list started;
    int database_fd;
};

void shadows_init(struct shadows *shadows, int database_fd);
void shadows_destroy(struct shadows *shadows);

/* A checkpoint is about to overwrite this page, counted from 1. */
void shadows_save_page(struct shadows *shadows, uint64_t number);

/* For the database at `path`. It cannot be read before shadow_start(). 0 or a negative errno. */
int shadow_open(struct shadow **out, struct shadows *shadows, const char *path);

/* After a complete checkpoint, and before the next one. Does no I/O. 0 or a negative errno. */
int shadow_start(struct shadow *shadow);

/* What to open or attach, on a connection with SQLITE_OPEN_URI. */
const char *shadow_uri(const struct shadow *shadow);

/* Why reads fail, as a negative errno; 0: the shadow is sound. */
int shadow_error(const struct shadow *shadow);

/* After its readers are closed. */
void shadow_close(struct shadow *shadow);

#endif
