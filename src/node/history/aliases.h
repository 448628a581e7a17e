/* SPDX-License-Identifier: MIT */
/*
 * aliases.h - where the files of a path have been, or have gone, by renames of directories.
 *
 * Such a rename leaves no record of the files in the directory. A *path alias* is a place that a
 * series of them has connected with the path, forward or backward in time.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_ALIASES_H
#define RAFTFS_NODE_HISTORY_ALIASES_H

#include "node/history/archive.h"

struct alias {
    char *path;
    uint64_t since; /* an index: earlier records there are of other files */
    uint64_t until; /* and so is content that was written later */
    bool is_below;  /* the renamed directory */
};

typedef void alias_visitor(struct archive *a, const struct alias *alias, void *ctx);

/* In no particular order. None is within `path`, which is not the root. */
void aliases_visit(struct archive *a, const char *path, alias_visitor *visit, void *ctx);

#endif
