/* SPDX-License-Identifier: MIT */
/* step.h - a step is the lines of one index in a path's log. latest.c and related.c group them. */
#ifndef RAFTFS_CTL_STEP_H
#define RAFTFS_CTL_STEP_H

#include "ctl/history/history.h"

enum { FIRST_LINES = 16, AUTHOR_BYTES = 160 };
enum {
    SAVE_MS = 10000,   /* between the steps of one save */
    AT_ONCE_MS = 1000, /* too soon for a person's next command */
};

struct step {
    uint64_t index;
    uint64_t time_ns;
    size_t lines;
    size_t swap_lines; /* of editors' swap files */
    bool is_file;      /* of its newest line, as are the rest */
    bool deletes;
    char author[AUTHOR_BYTES];
    struct history_path file;
    struct history_path source; /* of a rename to `file`; else its path is "" */
};

/* From its newest line. The caller fills in the counts and the path of `file`, which is h's. */
void step_start(struct step *step, const struct history_path *h, struct history_line *line);

bool step_is_soon_after(const struct step *later, const struct step *earlier, uint64_t ms);

/* Likewise, and by the same author. */
bool step_follows(const struct step *later, const struct step *earlier, uint64_t ms);

/* Whether the line stands for changes that the history lacks. */
bool step_is_unrecorded(const struct history_line *line);

#endif
