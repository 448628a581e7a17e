/* SPDX-License-Identifier: MIT */
/*
 * upgrading.c - raises the feature level during a rolling upgrade.
 *
 * Each member announces in its handshake the highest level that it understands, and the one that it
 * allows, which is lower under -o max_level. The leader raises the cluster's level
 * (formats/level.h) to the lowest that is allowed. A member that is not connected may return with
 * another release or option, so it holds the level until it does, or is removed; it blocks nothing
 * else.
 */
#include "base/report.h"
#include "formats/level.h"
#include "raft/driver/driver_state.h"

int64_t raft_driver_allowed_level(const struct raft_driver *d, raft_id member)
{
    return member == d->identity.id ? level_ceiling(d->identity.max_level)
                                    : raft_net_allowed_level(d->net, member);
}

/* The highest level that every member is known to allow. */
static uint32_t note_levels(struct raft_driver *d, const struct raft_config *config)
{
    int64_t common = LEVEL_HIGHEST;
    for (uint32_t i = 0; i < config->count; i++) {
        raft_id id = config->members[i].id;
        struct member_heard *heard = raft_driver_heard(d, id);
        int64_t level = raft_driver_allowed_level(d, id);
        if (heard)
            heard->level = id == d->identity.id ? LEVEL_HIGHEST : raft_net_peer_level(d->net, id);
        if (level < common)
            common = level;
    }
    return common > 0 ? (uint32_t)common : 0;
}

void raft_driver_watch_level(struct raft_driver *d)
{
    const struct raft_config *config = d->core ? raft_config(d->core, NULL) : NULL;
    uint32_t max_level = d->identity.max_level;
    if (config && max_level && config->level > max_level && !d->warned_of_level) {
        d->warned_of_level = true;
        report_warn("-o max_level=%u lowers nothing: the cluster already has feature level %u, so "
                    "releases below that level cannot return",
                    max_level, config->level);
    }
    if (!config || config->count == 0 || config->level >= LEVEL_HIGHEST)
        return;
    uint32_t level = note_levels(d, config);
    if (raft_role(d->core) != RAFT_LEADER || level <= config->level)
        return;
    raft_driver_step(d,
                     &(struct raft_event){.kind = RAFT_CHANGE,
                                          .change = {.kind = RAFT_CHANGE_LEVEL, .level = level}});
    if (d->out->refusal == RAFT_ACCEPTED && config->count > 1) /* a lone node keeps none out */
        report_info("raising the feature level to %u: older releases of raftfs can no longer join",
                    level);
}
