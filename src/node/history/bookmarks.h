/* SPDX-License-Identifier: MIT */
/*
 * bookmarks.h - where the last few pages of the log have ended, so that the next can go on there.
 *
 * The archive orders runs by their last record, and a run may begin at any earlier index. So a page
 * that begins at an index would have to read all newer runs. A *bookmark* names the few of them
 * that reach back to it.
 *
 * It stays true while the archive changes: a run that gains records gets a new id, and one that is
 * rewritten under its id gains no older line. A page without a bookmark has the same lines.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_BOOKMARKS_H
#define RAFTFS_NODE_HISTORY_BOOKMARKS_H

#include <stdint.h>

#include "base/array.h"

enum { BOOKMARKS = 8 }; /* readers that page at the same time */

struct marked_run {
    uint64_t id;
    uint64_t last_index;
    uint64_t oldest_line; /* an index */
    uint64_t next_line;   /* no line that is yet to be shown has a greater one */
    bool is_above;        /* it is of a directory above the path */
};

/* Of the runs with ids from `from_id` and below `below_id`, only `runs` have lines up to `index`.
 */
struct bookmark {
    char *path; /* NULL: there is none */
    uint64_t index;
    uint64_t from_id;
    uint64_t below_id;
    struct array runs; /* struct marked_run, by falling next_line */
};

struct bookmarks {
    struct bookmark slots[BOOKMARKS]; /* the newest first */
};

/*
 * After a page that has shown the lines after `index`. `seen` has a struct marked_run for each run
 * that the page has read or taken from its own bookmark, `used`; `next_id` is the archive's.
 */
void bookmarks_add(struct bookmarks *all, const char *path, uint64_t index,
                   const struct bookmark *used, const struct array *seen, uint64_t next_id);

/* Removes it, and the caller frees it. All zeroes if there is none. */
struct bookmark bookmarks_take(struct bookmarks *all, const char *path, uint64_t index);
void bookmark_free(struct bookmark *mark);

/* Also when the archive is deleted, since ids then start again. */
void bookmarks_clear(struct bookmarks *all);

#endif
