/* SPDX-License-Identifier: MIT */
#include "cluster/trouble.h"

#include "base/array_items.h"
#include "cluster/cluster.h"
#include "cluster/driver.h"
#include "cluster/host.h"
#include "cluster/quorum.h"
#include "machine/clock.h"

struct interval {
    uint64_t from_us, until_us;
};

static struct array intervals[NODES];
static struct array leader_losses[NODES]; /* their times */

static bool is_isolated(const struct host *host)
{
    return host->cuts || host->deafnesses || host->mutenesses || host->stalls || host->pauses;
}

/* A daemon's own absence does not count: what a stop or a restart may cost is judged apart. */
static bool is_troubled(const struct host *host)
{
    const int leader = quorum_leader();
    const bool has_lost_leader = host->driver && host->driver->term && !host->driver->leader;
    if (is_isolated(host) || has_lost_leader || host->slow_disks || driver_needs_snapshot(host))
        return true;
    return leader < 0 || is_isolated(&hosts[leader]) || !quorum_answers(leader);
}

void trouble_review(void)
{
    for (int node = 0; node < NODES; node++) {
        struct array *all = &intervals[node];
        struct interval *last = all->bytes ? (struct interval *)(all->data + all->bytes) - 1 : NULL;
        const bool was = last && last->until_us == NEVER, is = is_troubled(&hosts[node]);
        if (was && !is)
            last->until_us = clock_us;
        if (is && !was)
            array_append(all, &(struct interval){clock_us, NEVER}, sizeof(struct interval));
    }
}

void trouble_note_leader_lost(int node)
{
    *array_add(uint64_t, &leader_losses[node]) = clock_us;
}

bool cluster_lost_leader_between(int node, uint64_t from_us, uint64_t until_us)
{
    array_for_each (const uint64_t, us, &leader_losses[node])
        if (from_us <= *us && *us <= until_us)
            return true;
    return false;
}

bool cluster_was_troubled(int node, uint64_t from_us, uint64_t until_us)
{
    const struct interval *all = (const struct interval *)intervals[node].data;
    for (size_t i = 0; i < intervals[node].bytes / sizeof(*all); i++)
        if (all[i].from_us <= until_us && all[i].until_us >= from_us)
            return true;
    return false;
}
