/* SPDX-License-Identifier: MIT */
/*
 * past.h - what a path, and the tree below it, held at an earlier index.
 *
 * The records after that index are undone in memory, newest first: each puts back the version that
 * its path had before. A path without such a record is as the store has it now. Undoing the rename
 * of a directory moves all that is below it, so the store's subtrees at both of its ends are loaded
 * first. The cost depends on what has changed, not on the size of the tree.
 *
 * A version is given only if it is certain. After a gap, that is one whose next change precedes the
 * gap; and for the queried path itself, one that a record has left with no gap in between.
 *
 * Content is not copied before each append. It is the start of a later revision, if the records
 * prove that only appends lie between the two.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_PAST_H
#define RAFTFS_NODE_HISTORY_PAST_H

#include "formats/history_query.h"
#include "node/history/archive.h"
#include "store/store.h"

struct past_source {
    struct archive *archive;
    struct store *store;
    void (*catch_up)(void *ctx); /* has the archive cover all that the store has shown so far */
    void *ctx;
};

/*
 * HISTORY_VERSION, HISTORY_CHANGES or HISTORY_VALUE. 0, or a negative errno: -EBUSY if a directory
 * was renamed meanwhile, -ERANGE for an index in the future. Of content: -ENOENT, -EISDIR, and
 * -ENODATA if it is not known.
 */
int past_read(const struct past_source *source, const struct history_query *query,
              struct array *text);

#endif
