/* SPDX-License-Identifier: MIT */
/*
 * survey.h - what takes the archive's space, from one reading of its index.
 *
 * It tells eviction.h which of its steps can free anything, so that the others read nothing.
 *
 * Thread: the one that has the archive.
 */
#ifndef RAFTFS_NODE_HISTORY_SURVEY_H
#define RAFTFS_NODE_HISTORY_SURVEY_H

#include "node/history/archive.h"

struct busy_path {
    char *path;
    uint64_t bytes;
};

struct survey {
    uint64_t bytes;          /* of all items */
    uint64_t brief_bytes;    /* with ITEM_TRANSIENT, but not ITEM_RENAMED */
    uint64_t renamed_bytes;  /* with both */
    uint64_t deleted_bytes;  /* with ITEM_DELETED */
    uint64_t deletion_bytes; /* with ITEM_DELETION */
    struct array busy;       /* struct busy_path, the largest first */
};

/*
 * A path is busy if it has more than two items and `busy_bytes`, apart from those with
 * ITEM_TRANSIENT or ITEM_SUBTREE.
 */
struct survey survey_take(struct archive *a, uint64_t busy_bytes);
void survey_free(struct survey *survey);

#endif
