/* SPDX-License-Identifier: MIT */
#include "node/status/watches/timeout_watch.h"

#include <string.h>

#include "node/fallback.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "node/status/status_state.h"

enum { MOST_SAMPLES = 100 }; /* of 20 s */

/* A slow disk holds up the link too, but not the other way round. */
static enum bottleneck busy_with(const struct raft_driver_progress *raft, bool uploads)
{
    if (raft->unsynced || raft->unapplied)
        return BOTTLENECK_DISK;
    return raft->in_transit || uploads ? BOTTLENECK_LINK : BOTTLENECK_OTHERS;
}

static void count(struct timeout_watch *w, enum bottleneck found)
{
    bool has_work = w->timeouts.changes.has_work || w->timeouts.reads.has_work;
    if (!has_work && !timeouts_worst(&w->timeouts).partly)
        memset(w->samples, 0, sizeof(w->samples));
    else if (has_work && ++w->samples[found] == MOST_SAMPLES)
        for (int i = 0; i < BOTTLENECKS; i++)
            w->samples[i] /= 2;
}

enum bottleneck timeout_watch_bottleneck(const struct timeout_watch *w)
{
    enum bottleneck most = BOTTLENECK_OTHERS;
    for (enum bottleneck b = most; b < BOTTLENECKS; b++)
        if (w->samples[b] > w->samples[most])
            most = b;
    return most;
}

void timeout_watch_sample(struct node *n, const struct raft_driver_progress *raft, bool uploads,
                          uint64_t now_us)
{
    struct timeout_watch *w = &n->status->timeouts;
    enum bottleneck found = busy_with(raft, uploads);
    timeouts_observe(&w->timeouts,
                     (struct timeouts_sample){.changes = changes_progress(n->requests->changes),
                                              .reads = barriers_progress(n->requests->barriers),
                                              .has_backlog = found != BOTTLENECK_OTHERS},
                     now_us);
    if (n->status->quorum.leader == 0 || fetching_is_needed(n->catchup->fetching, now_us))
        timeouts_excuse(&w->timeouts);
    if (node_fallback(n) == BACKEND_FALLBACK_ACTIVE) /* it answers them after all */
        stall_excuse(&w->timeouts.reads);
    count(w, found);
}
