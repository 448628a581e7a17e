/* SPDX-License-Identifier: MIT */
/* history_query.h - what a file below .raft/history shows (fuse/special/history_files.h). */
#ifndef RAFTFS_FORMATS_HISTORY_QUERY_H
#define RAFTFS_FORMATS_HISTORY_QUERY_H

#include <limits.h>
#include <stdint.h>

enum history_kind {
    HISTORY_LOG = 1, /* at least `lines` lines if there are so many, from `index` down */
    HISTORY_VERSION, /* the path's content at `when` */
    HISTORY_CHANGES, /* the state at `when` of the path, and of those below that have changed */
    HISTORY_VALUE,   /* the content that HISTORY_CHANGES names by `run`, `ino` and `revision` */
    HISTORY_FORGET,  /* no query: it is written to */
};

enum history_when {
    HISTORY_AT_INDEX,
    HISTORY_AT_TIME,
    HISTORY_PREVIOUS,
    HISTORY_DIFFERENT, /* as HISTORY_PREVIOUS, but past saves that changed nothing */
};

struct history_query {
    enum history_kind kind;
    enum history_when when;
    bool only_values; /* of HISTORY_FORGET */
    bool with_data;   /* of HISTORY_CHANGES: small files come with their content */
    uint64_t index;
    uint64_t time_ns;
    uint64_t lines;
    uint64_t run;
    uint64_t ino;
    uint64_t revision;
    char path[PATH_MAX]; /* "/a/b"; the root is "" */
};

#endif
