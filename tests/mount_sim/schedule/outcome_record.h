/* SPDX-License-Identifier: MIT */
/* outcome_record.h - the other side of outcome.h: where a run's parent finds what it has told. */
#ifndef RAFTFS_MOUNT_SIM_OUTCOME_RECORD_H
#define RAFTFS_MOUNT_SIM_OUTCOME_RECORD_H

#include "schedule/outcome.h"

enum { FAILURE_BYTES = 500, TALLY_NAME_BYTES = 56, TALLY_ROWS = 1024 };

struct verdict {
    char failure[FAILURE_BYTES]; /* empty: it has passed */
    uint64_t kind;               /* of the failure */
    uint64_t digest;
    unsigned waiting_faults; /* that have not begun */
    bool is_undecided;
};

/* A hash table. A row's name is "GROUP: NAME". */
struct tallies {
    struct tally_row {
        char name[TALLY_NAME_BYTES];
        uint64_t count;
    } rows[TALLY_ROWS];
};

/* In a run's process. Without `tallies`, nothing is counted. Until then, fail() only prints. */
void outcome_begin(struct verdict *verdict, struct tallies *tallies, enum trace_level level);

/* The row of that name. It is added if it is new. */
struct tally_row *tallies_row(struct tallies *tallies, const char *name);

/* Zeroed memory that forked processes share. */
void *outcome_share(size_t bytes);

#endif
