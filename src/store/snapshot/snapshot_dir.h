/* SPDX-License-Identifier: MIT */
/*
 * snapshot_dir.h - what lies in DIR/snapshots, for those who take, send and receive snapshots.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_SNAPSHOT_DIR_H
#define RAFTFS_STORE_SNAPSHOT_SNAPSHOT_DIR_H

#include "store/snapshot/snapshot.h"
#include "store/sqlite/sql.h"
#include "store/tables/tree.h"

enum { SNAPSHOT_PATH_BYTES = 4096 };

void snapshot_path(char path[SNAPSHOT_PATH_BYTES], const char *dir, const char *name);

/* What the file holds, by its own word. 0 or a negative errno: -EUCLEAN, -EPROTO (another format).
 */
int snapshot_look(const char *path, struct snapshot *out);

/* Whether the error is the file's for good, and not the disk's for now. */
bool snapshot_is_useless(int status);

/*
 * All that can be read, newest first: their number or a negative errno. Others are logged, and do
 * not fail the call: one bad sector would stop all pruning and sending. `fault` may be NULL.
 * Those for a restore come after all ordinary ones, and so are the first to be given up.
 */
int snapshot_list(const char *dir, struct snapshot out[SNAPSHOT_MOST_LISTED],
                  struct snapshot_fault *fault);

/* Renames it to NAME.abandoned, which is never listed, and logs `why`. 0 or a negative errno. */
int snapshot_abandon(const char *dir, const char *name, const char *why);

/*
 * Gives the file this time or, so that names are unique and in order, the second after those that
 * others in `dir` have within the next five minutes. 0 or an errno.
 */
int snapshot_set_time(const char *dir, int fd, int64_t time_ns);

/*
 * Gives the whole and synced file `made` in `dir` the name of the snapshot that it is. `s` has id,
 * term, index and purpose; the rest is filled in.
 */
int snapshot_publish(const char *dir, const char *made, struct snapshot *s);

/*
 * Deletes the snapshot unless a process holds a shared flock(2) to copy it, in which case its
 * space would not be freed. Returns whether it is gone.
 */
bool snapshot_remove_unused(const char *dir, const char *name);

/* The size of the files of dry runs. With `removes`, those that are not locked are deleted first.
 */
uint64_t snapshot_sweep_dry_runs(const char *dir, bool removes);

#endif
