/* SPDX-License-Identifier: MIT */
/*
 * chunk_runs.h - which chunks of a file are stored (tables/content.h), as a few runs. Pure.
 */
#ifndef RAFTFS_STORE_PREDICT_CHUNK_RUNS_H
#define RAFTFS_STORE_PREDICT_CHUNK_RUNS_H

#include <stdint.h>

enum { CHUNK_RUNS = 8 };

/* In order, and no two are adjacent. A file has at most 2^24 chunks. */
struct chunk_runs {
    uint32_t count;
    struct chunk_run {
        uint32_t first;
        uint32_t end;
    } runs[CHUNK_RUNS];
};

bool chunk_runs_has(const struct chunk_runs *runs, uint32_t chunk);

/* None of these chunks may be there yet. False: that takes too many runs, and nothing is added. */
bool chunk_runs_add(struct chunk_runs *runs, struct chunk_run added);

/* Removes the chunks from `first` on, and returns how many there were. */
uint32_t chunk_runs_cut(struct chunk_runs *runs, uint32_t first);

#endif
