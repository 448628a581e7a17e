/* SPDX-License-Identifier: MIT */
/*
 * timeline.h - the changes of a path, newest first: the log, and what a moment means as an index.
 *
 * A path's changes include the renames of the directories above it, and all gaps. The first page
 * of the log costs its lines and the search for them (scan.h), and so does each page that follows
 * another (bookmarks.h). Any other page also reads the path's newer changes.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_TIMELINE_H
#define RAFTFS_NODE_HISTORY_TIMELINE_H

#include "formats/history_query.h"
#include "node/history/archive.h"
#include "node/history/bookmarks.h"

/* The text of HISTORY_LOG; raftfs-files(7) has its format. */
void timeline_print(struct archive *a, struct bookmarks *bookmarks,
                    const struct history_query *query, struct array *text);

/* The last index that is known not to be after that time, or a gap in which that time may lie. */
uint64_t timeline_index_at(struct archive *a, uint64_t time_ns);

/*
 * The last change of a path, as a user sees it. One *save* may be several records: the removal of
 * the old file, the parts of a rewrite, and the changes of attributes that follow at once.
 */
struct last_change {
    uint64_t first;              /* its first index; 0: none is recorded */
    uint64_t index;              /* and its last */
    bool is_own;                 /* not a rename above the path */
    struct record_version after; /* if it is */
    struct gap later_gap;
};
struct last_change timeline_last_change(struct archive *a, const char *path);

/* Whether the record `seq` of that run has replaced a version that equals the present one. */
typedef bool timeline_repeats_fn(void *ctx, uint64_t run, uint64_t seq);

/*
 * The index before the last change up to `newest` that is not known to repeat the present version.
 * A gap counts as such a change, of its last index.
 */
uint64_t timeline_skip_repeats(struct archive *a, const char *path, uint64_t newest,
                               timeline_repeats_fn *repeats, void *ctx);

/*
 * The run with the record that has left the path as it was at `index`, and that record's seq. 0: a
 * gap, a rename above it or an eviction lies between them, or there is none.
 */
uint64_t timeline_find_before(struct archive *a, const char *path, uint64_t index, uint64_t *seq);

/* For the texts of both modules. A path is escaped, and a directory's ends with a slash. */
void timeline_add_path(struct array *text, const char *path, bool is_dir);

#endif
