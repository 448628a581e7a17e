/* SPDX-License-Identifier: MIT */
#include "oracle/calm.h"

#include "base/number.h"
#include "cluster/cluster.h"
#include "cluster/fault.h"
#include "cluster/log.h"
#include "formats/level.h"
#include "oracle/excuses.h"
#include "schedule/schedule.h"

enum { STEP_US = 100 * MS };

/* What these do to other nodes, cluster_was_troubled() knows. Any other may change the leader. */
static bool concerns_only_its_node(enum fault_kind kind)
{
    return kind == FAULT_CUT || kind == FAULT_DELAY || kind == FAULT_DEAF || kind == FAULT_MUTE ||
           kind == FAULT_PAUSE || kind == FAULT_JUMP;
}

bool calm_has_upgrade(struct span span)
{
    for (uint64_t i = 2; i <= log_last_index(); i++)
        if (log_entry(i)->raft.kind == RAFT_ENTRY_CONFIG &&
            span_overlaps(span_at(log_entry(i)->committed_us), span))
            return true;
    return false;
}

bool calm_has_old_rules(const struct open_record *file)
{
    return cluster_level(&history.schedule->cluster) < LEVEL_LATE_TRUNCATIONS &&
           !calm_has_upgrade((struct span){0, file->open->begin.us}) && excused("level-8");
}

static bool is_disturbed(int node, struct span span)
{
    const struct fault_record *r;
    if (cluster_level(&history.schedule->cluster) < LEVEL_HIGHEST && calm_has_upgrade(span))
        return true;
    /* The cluster's own start has settled by then. */
    raise_to(&span.from_us,
             list_entry(list_first(&history.processes), struct process_record, link)->born.us);
    for (unsigned k = 0; (r = fault_record(k)); k++)
        if ((r->fault.node == node || !concerns_only_its_node(r->fault.kind)) &&
            span_overlaps((struct span){r->began_us, r->ended_us}, span))
            return true;
    return span.from_us <= span.until_us && cluster_was_troubled(node, span.from_us, span.until_us);
}

bool calm_during(int node, struct span span)
{
    return !is_disturbed(node,
                         (struct span){us_before(span.from_us, CALM_SETTLE_US), span.until_us});
}

bool calm_everywhere(struct span span)
{
    for (int node = 0; node < NODES; node++)
        if (!calm_during(node, span))
            return false;
    return true;
}

uint64_t calm_settled_us(int node, uint64_t us)
{
    uint64_t until_us = us_after(us, CALM_MOMENT_US);
    while (until_us < clock_us &&
           !calm_during(node, (struct span){until_us - CALM_MOMENT_US, until_us}))
        until_us += STEP_US;
    return until_us;
}

uint64_t calm_lost_us(int node, uint64_t us)
{
    while (us > STEP_US && !calm_during(node, span_at(us)))
        us -= STEP_US;
    return us;
}
