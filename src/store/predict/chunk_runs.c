/* SPDX-License-Identifier: MIT */
#include "store/predict/chunk_runs.h"

#include <assert.h>

bool chunk_runs_has(const struct chunk_runs *runs, uint32_t chunk)
{
    for (uint32_t i = 0; i < runs->count; i++)
        if (runs->runs[i].first <= chunk && chunk < runs->runs[i].end)
            return true;
    return false;
}

static bool append(struct chunk_runs *runs, struct chunk_run run)
{
    const uint32_t count = runs->count;
    assert(run.first < run.end && (count == 0 || runs->runs[count - 1].end <= run.first));
    if (count > 0 && runs->runs[count - 1].end == run.first)
        runs->runs[count - 1].end = run.end;
    else if (count < CHUNK_RUNS)
        runs->runs[runs->count++] = run;
    else
        return false;
    return true;
}

bool chunk_runs_add(struct chunk_runs *runs, struct chunk_run added)
{
    struct chunk_runs merged = {0};
    uint32_t i = 0;
    for (; i < runs->count && runs->runs[i].first < added.first; i++)
        append(&merged, runs->runs[i]);
    bool fits = append(&merged, added);
    for (; fits && i < runs->count; i++)
        fits = append(&merged, runs->runs[i]);
    if (fits)
        *runs = merged;
    return fits;
}

uint32_t chunk_runs_cut(struct chunk_runs *runs, uint32_t first)
{
    uint32_t removed = 0;
    while (runs->count > 0 && runs->runs[runs->count - 1].end > first) {
        struct chunk_run *last = &runs->runs[runs->count - 1];
        const uint32_t end = last->first > first ? last->first : first;
        removed += last->end - end;
        last->end = end;
        runs->count -= last->first == end;
    }
    return removed;
}
