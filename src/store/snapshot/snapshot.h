/* SPDX-License-Identifier: MIT */
/*
 * snapshot.h - consistent copies of the store, each one SQLite file.
 *
 *     DIR/snapshots/TERM-INDEX.db     whole, synced; sqlite3 opens it
 *     DIR/snapshots/TERM-INDEX.now.db, ID.dry-run   for `raftfsctl restore` (snapshot_purpose)
 *     DIR/snapshots/new               being made
 *     DIR/snapshots/incoming-...      being received (snapshot_sink.h)
 *
 * A copy is made row by row from a shadow of store.db (sqlite/shadow.h): it shows one applied index
 * while applying and checkpoints go on, and is as small as what the tree holds, however large
 * store.db once was. It is written as `new`, synced and renamed, so that under its name it is
 * always whole. What it holds is told by the row `state` in it; the name only says it to people.
 * Pages bear the checksums of vfs.h. It belongs to no data directory (incarnation 0) and has a
 * random id of its own: two nodes that copy the same state make two different files.
 *
 * It records its cluster's ID. A file of another cluster in the directory is never listed, and so
 * never sent, installed or deleted. One without an ID, of an earlier release or from before
 * --recover, is taken for this cluster's.
 *
 * A copy must not make writers wait for the disk: it goes at the pace of pace.h. It starts over if
 * a whole other state is installed meanwhile.
 *
 * The file's mtime is the time whose state it shows: when copying began; of one that was received,
 * the last change in it. No two have the same second, since people tell snapshots by it.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_SNAPSHOT_H
#define RAFTFS_STORE_SNAPSHOT_SNAPSHOT_H

#include <stdatomic.h>

#include "formats/snapshot_files.h"
#include "store/store.h"

enum {
    SNAPSHOT_KEPT = 2, /* the newest ones, in any case */
    SNAPSHOT_MOST_LISTED = 256,
    SNAPSHOT_NAME_BYTES = 96,
    SNAPSHOT_TIME_BYTES = 32,
};

#define SNAPSHOT_NEW "new"

struct snapshot {
    uint64_t id;      /* random; 0: made by a program that gave none */
    uint64_t cluster; /* 0: not recorded */
    uint64_t term;    /* of the entry applied last */
    uint64_t index;
    uint64_t bytes;
    int64_t made_ns;    /* the file's mtime, since the epoch */
    int64_t changed_ns; /* the time of the last change in it */
    enum snapshot_purpose purpose;
    char name[SNAPSHOT_NAME_BYTES];
};

/* A file that is named like a snapshot, but cannot be read as one. */
struct snapshot_fault {
    int status; /* 0: there is none. If there are several, one whose error may pass */
    char name[SNAPSHOT_NAME_BYTES];
};

/* The cluster of this process's node; 0 until it has joined one. Any thread. */
void snapshot_set_own_cluster(uint64_t cluster);
uint64_t snapshot_own_cluster(void);

/*
 * Erases the own cluster's ID from its snapshots in `dir`, before that ID changes. Nothing else may
 * be using them. A failure is logged, and leaves that file to --restore.
 */
void snapshot_erase_cluster(const char *dir);

/*
 * Makes `dir` and removes what was left half made. The whole ones go into `out`, newest first;
 * others are reported and left alone. Their number, or a negative errno with `why`.
 */
int snapshot_open_dir(const char *dir, struct snapshot out[SNAPSHOT_MOST_LISTED],
                      struct snapshot_fault *fault, char why[STORE_WHY_BYTES]);

/*
 * Takes one of what is applied now. Waits for the disk; one thread at a time. 0; -ECANCELED once
 * *cancel is set; or a negative errno (-ENOSPC, -EIO, -EUCLEAN). The caller resets
 * KEEP_FREE_NEW_SNAPSHOT.
 */
int snapshot_take(struct store *store, const char *dir, const atomic_bool *cancel,
                  struct snapshot *out);
int snapshot_take_for(enum snapshot_purpose purpose, struct store *store, const char *dir,
                      const atomic_bool *cancel, struct snapshot *out);

/*
 * The free space that one taken now would leave, by a cautious estimate; negative: so much is
 * missing. Any thread; does not wait for the disk.
 */
int64_t snapshot_surplus(struct store *store);

/* Whether taking one is worth a try once so many bytes have been freed. Likewise. */
bool snapshot_may_fit(struct store *store, uint64_t freed_bytes);

/* made_ns as people read it: 2026-12-18T09:00:00Z. */
void snapshot_time(const struct snapshot *snapshot, char out[SNAPSHOT_TIME_BYTES]);

/* changed_ns likewise, or "" if it has none. Unlike made_ns, it survives copying the file. */
void snapshot_change_time(const struct snapshot *snapshot, char out[SNAPSHOT_TIME_BYTES]);

#endif
