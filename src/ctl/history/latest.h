/* SPDX-License-Identifier: MIT */
/* latest.h - --last: the state of a path before the latest change below it. */
#ifndef RAFTFS_CTL_LATEST_H
#define RAFTFS_CTL_LATEST_H

#include "ctl/history/history.h"

enum latest_source { SOURCE_RESTORED, SOURCE_TEMPORARY, SOURCE_OUTSIDE };

/* Related changes that restoring that state does not undo. All zero: none. */
struct latest {
    enum latest_source source_is; /* of a rename in the change */
    char source[CTL_PATH_BYTES];
    bool is_cut;           /* it is a run of deletions, whose start the history may lack */
    uint64_t before_burst; /* if it ends a burst that has changed further paths */
    uint64_t burst_ms;
    size_t burst_lacks; /* paths whose state before it was not kept */
    uint64_t batches;   /* indexes in the series that it ends, if that may be one sync or undo */
    uint64_t before_batches;
    struct latest_clearing {
        size_t deleted; /* paths; 0: there is none */
        uint64_t before;
        bool has_same_author;    /* as the latest change */
        size_t lacks;            /* as burst_lacks */
    } clearing;                  /* earlier deletions, after which only new paths have changed */
    char target[CTL_PATH_BYTES]; /* if the change is only a rename within the path, from `source` */
};

/* All return an exit status, and have reported a failure. */
int latest_read(const struct history_path *h, struct latest *latest, struct past *past);

/* For undo: prints the changes that are not undone, and asks if that removes a file's only name. */
int latest_confirm(const struct history_path *h, const struct latest *latest);

#endif
