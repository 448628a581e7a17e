/* SPDX-License-Identifier: MIT */
/* leadership.c - asks the leader for read indexes, and transfers leadership. */
#include "base/clock.h"
#include "raft/driver/driver_state.h"

bool raft_driver_read(struct raft_driver *d, uint64_t token)
{
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_READ, .read = {token}});
    return d->out->refusal == RAFT_ACCEPTED;
}

/*
 * The clock is read after the call was made: until the leader's lease ends no other node can have
 * committed anything, and until a follower's ends nothing is committed beyond its index.
 */
bool raft_driver_read_now(struct raft_driver *d, uint64_t *index)
{
    uint64_t now_us = clock_boot_us();
    if (raft_role(d->core) == RAFT_LEADER) {
        *index = raft_commit_index(d->core);
        return now_us < raft_lease_until_us(d->core);
    }
    struct raft_grant grant = raft_grant(d->core);
    raft_note_read(d->core, now_us);
    *index = grant.index;
    return now_us < grant.until_us;
}

void raft_driver_transfer(struct raft_driver *d, raft_id to)
{
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_TRANSFER, .transfer = {to}});
}

bool raft_driver_hand_over(struct raft_driver *d)
{
    if (raft_role(d->core) != RAFT_LEADER)
        return false;
    const struct raft_config *config = raft_config(d->core, NULL);
    uint64_t now_us = clock_boot_us(), best_match = 0;
    raft_id best = 0;
    bool best_fit = false;
    for (uint32_t i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        struct raft_peer_status s = raft_peer_status(d->core, m->id, now_us);
        bool there = raft_net_is_up(d->net, m->id) && s.contact_us <= RAFT_DRIVER_ELECTION_US;
        if (m->id == d->identity.id || !m->voter || !there)
            continue;
        bool fit = !(s.stalls & (RAFT_STALLS_UNFIT | RAFT_STALL_ENTRIES));
        if (best == 0 || (fit == best_fit ? s.match > best_match : fit)) {
            best_fit = fit;
            best = m->id;
            best_match = s.match;
        }
    }
    if (best)
        raft_driver_transfer(d, best);
    return best != 0;
}
