/* SPDX-License-Identifier: MIT */
/*
 * view.h - a part of the tree as it is now, as it was at a moment, or as a backup has it.
 *
 * The history lists only the paths that have changed since a moment. So the present is listed
 * first, and the history is read afterwards: it overrides whatever has changed, also meanwhile.
 *
 * Paths are as in history.h: "/a/b", or "" for the root. Functions that return an int return an
 * exit status, and have reported a failure.
 */
#ifndef RAFTFS_CTL_VIEW_H
#define RAFTFS_CTL_VIEW_H

#include "ctl/history/backup_reader.h"
#include "ctl/history/history.h"

enum view_depth { VIEW_PATH, VIEW_NAMES, VIEW_TREE };

struct view_query {
    const char *path;
    enum view_depth depth;
    const char *prefix; /* of the names directly below the path; or NULL */
    bool wants_values;
    bool wants_xattrs;
};

struct view {
    const struct ctl *ctl;
    const char *at; /* WHEN, or NULL */
    const char *backup;
    bool has_index; /* a backup has none */
    uint64_t index;

    /* Each query adds its path, which may be absent, and then what exists or is missing below. */
    struct past_entry *entries;
    size_t count;

    struct array selected; /* the entries */
    struct past store;     /* owns what they point to */
    struct history_path history;
    struct backup_reader reader;
    int mount_fd;
};

#define VIEW_CLOSED ((struct view){.history.fd = -1, .mount_fd = -1})

/* With neither `at` nor `backup` it is the present. All queries are at or below `top`. */
[[nodiscard]] int view_open(struct view *view, const struct ctl *ctl, const char *at,
                            const char *backup, const char *top);
void view_close(struct view *view); /* also after a failure */

/* With `at`, all queries are of one index. It fails if the history has a gap that matters. */
[[nodiscard]] int view_select(struct view *view, const struct view_query *query);

/* Fills in version.data of a file or symbolic link, or makes the entry PAST_MISSING. */
[[nodiscard]] int view_load(struct view *view, struct past_entry *entry);

/* A piece of a file in a backup. */
[[nodiscard]] int view_read(struct view *view, const struct past_entry *entry, uint64_t offset,
                            char *out, size_t bytes);

/* Says why the entry is PAST_MISSING. Returns CTL_FAILED. */
int view_report_missing(const struct view *view, const struct past_entry *entry);

/* The path of a key that the user has given. With --backup it needs no mount. */
[[nodiscard]] int view_resolve(const struct ctl *ctl, const char *argument,
                               char path[CTL_PATH_BYTES]);

#endif
