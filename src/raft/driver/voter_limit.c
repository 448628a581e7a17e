/* SPDX-License-Identifier: MIT */
/*
 * voter_limit.c - puts this node's -o voters into the replicated configuration.
 *
 * A node asks for it once in each start, as soon as the feature level allows, and stops when it is
 * committed. So nodes with different values do not take turns: the one started last decides.
 */
#include "base/clock.h"
#include "base/level.h"
#include "raft/driver/driver_state.h"

enum { ASK_AGAIN_US = 500 * 1000 };

void raft_driver_watch_voter_limit(struct raft_driver *d)
{
    uint64_t index = 0;
    const struct raft_config *config = raft_config(d->core, &index);
    if (!d->wanted_voter_limit || config->level < LEVEL_VOTER_LIMIT || !raft_leader(d->core) ||
        index > raft_commit_index(d->core))
        return;
    if (config->voter_limit == d->wanted_voter_limit) {
        d->wanted_voter_limit = 0;
    } else if (raft_role(d->core) == RAFT_LEADER) {
        raft_driver_step(d, &(struct raft_event){.kind = RAFT_CHANGE,
                                                 .change = {.kind = RAFT_CHANGE_VOTER_LIMIT,
                                                            .voter_limit = d->wanted_voter_limit}});
    } else if (clock_boot_us() >= d->voter_limit_asked_us + ASK_AGAIN_US) {
        d->voter_limit_asked_us = clock_boot_us();
        /* No admin request has the sequence number 0, so the reply is ignored. */
        raft_net_change(d->net, raft_leader(d->core),
                        &(struct raft_net_change){.kind = RAFT_CHANGE_VOTER_LIMIT,
                                                  .voter_limit = d->wanted_voter_limit});
    }
}
