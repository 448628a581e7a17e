/* SPDX-License-Identifier: MIT */
/*
 * traces.h - what remains of an evicted transient path: its name, and when it existed.
 *
 * Without that, the history would say that the path was absent then. A trace is a small fraction of
 * the records that it stands for. The older traces of a busy directory become one without a name:
 * any name in it may have existed.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_TRACES_H
#define RAFTFS_NODE_HISTORY_TRACES_H

#include "node/history/archive.h"
#include "node/history/path_tree.h"

/*
 * Whether a trace can stand for the run: each file in it was created there. One that came by a
 * link, a rename or an exchange, also of a directory above, is part of another path's past.
 */
bool traces_suffice(const struct array *records);

/* `first` has created the path, and `last` has removed it. */
void traces_add(struct archive *a, const struct record *first, const struct record *last);

/* Leaves each directory at most `most`. */
void traces_merge(struct archive *a, uint64_t most);

/* All up to `index` has become a gap. */
void traces_drop(struct archive *a, uint64_t index);

/* Removes those of the path and all below it. */
void traces_forget(struct archive *a, const char *path);

/* As timeline_index_at(). */
uint64_t traces_index_at(struct archive *a, uint64_t time_ns);

/* `tree` is that of `index`. Makes what may have existed then unknown; `*` stands for any name. */
void traces_mark(struct archive *a, uint64_t index, struct path_tree *tree);

#endif
