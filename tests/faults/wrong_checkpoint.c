/* SPDX-License-Identifier: MIT */
/*
 * wrong_checkpoint.c - makes SQLite report a corrupt WAL index, through LD_PRELOAD.
 *
 * WRONG_CHECKPOINT names a file. The next checkpoint that finds it deletes it, and reports more
 * frames as copied than the write-ahead log has.
 */
#include <sqlite3.h>
#include <stdlib.h>
#include <unistd.h>

#include "next.h"

int sqlite3_wal_checkpoint_v2(sqlite3 *db, const char *name, int mode, int *frames, int *copied)
{
    int rc = NEXT(sqlite3_wal_checkpoint_v2)(db, name, mode, frames, copied);
    const char *path = getenv("WRONG_CHECKPOINT");
    if (rc == SQLITE_OK && frames && copied && path && unlink(path) == 0)
        *copied = *frames + 1;
    return rc;
}
