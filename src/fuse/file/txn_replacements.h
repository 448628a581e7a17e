/* SPDX-License-Identifier: MIT */
/*
 * txn_replacements.h - a thread's transaction ends its views (pins.h) of the files that it
 * replaces.
 *
 * Its other views must stay, or `while read` around a transaction could get two versions. The
 * result names no files, and later entries may have replaced them again by the time that it
 * arrives. So while a transaction is in flight, each emptying of an open file is noted.
 *
 * A snapshot tells of none. After one, a view of that thread gives ESTALE if its file has changed.
 *
 * Thread: the loop's, except txn_replacements_note().
 */
#ifndef RAFTFS_FUSE_FILE_TXN_REPLACEMENTS_H
#define RAFTFS_FUSE_FILE_TXN_REPLACEMENTS_H

#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"
#include "base/list.h"

struct mount;

/* A mount's. Changed under mount->files->open_lock. */
struct replacements {
    struct list watches; /* oldest first */
    struct array noted;  /* by index */
};

/* A transaction's. All zero: it is not in flight, or has no `put`. */
struct txn_replacements_watch {
    struct list_link link;
    uint64_t applied_index;
    unsigned tree_replacements;
};

/* Before its command is sent. */
void txn_replacements_watch(struct mount *m, struct txn_replacements_watch *watch);

/* An entry has emptied an open file. The applying thread, under mount->files->open_lock. */
void txn_replacements_note(struct mount *m, uint64_t ino, uint64_t index);

/* With its result: `thread` has sent it, and it was applied at `index`, unless that is 0. */
void txn_replacements_end_watch(struct mount *m, struct txn_replacements_watch *watch,
                                uint64_t index, pid_t thread);

#endif
