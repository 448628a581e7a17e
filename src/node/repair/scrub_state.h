/* SPDX-License-Identifier: MIT */
/* scrub_state.h - what a node knows of its scrubs (scrubber.h). Plain data. */
#ifndef RAFTFS_NODE_REPAIR_SCRUB_STATE_H
#define RAFTFS_NODE_REPAIR_SCRUB_STATE_H

#include <stdint.h>

/* The numbers are sent to other members, where 0 stands for a release without scrubs. */
enum scrub_result {
    SCRUB_RESULT_NEVER = 1,
    SCRUB_RESULT_OK,
    SCRUB_RESULT_CORRUPT,  /* a page is unusable; reading it fails, so the rest can be served */
    SCRUB_RESULT_MISMATCH, /* some row is wrong, and nothing tells which */
    SCRUB_RESULT_REPAIRED, /* it was one of those two */
    SCRUB_RESULT_FAILED,   /* an error ended it */
    SCRUB_RESULT_END,
};

struct scrub_state {
    enum scrub_result result;
    int error;            /* of SCRUB_RESULT_FAILED: a negative errno */
    int64_t ended_s;      /* since the epoch; 0: never */
    uint64_t duration_ms; /* of the last one */
    bool running;
    unsigned percent;
    uint64_t requested_round;
    uint64_t answered_round;
};

static inline const char *scrub_result_name(uint32_t result)
{
    static const char *const names[SCRUB_RESULT_END] = {"unknown",  "never",    "ok",    "corrupt",
                                                        "mismatch", "repaired", "failed"};
    return names[result < SCRUB_RESULT_END ? result : 0];
}

static inline bool scrub_found_corruption(uint32_t result)
{
    return result == SCRUB_RESULT_CORRUPT || result == SCRUB_RESULT_MISMATCH;
}

#endif
