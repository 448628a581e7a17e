/* SPDX-License-Identifier: MIT */
/*
 * stalls.c - passes what node and net know of progress to the core (core/stall.c), and back.
 *
 * A leader behind a link that drops large packets does not notice as long as the large changes are
 * all made on followers: they never reach its log. But TCP breaks a connection whose data is not
 * acknowledged, so a follower tells the leader if that happens soon after a large proposal.
 */
#include "base/clock.h"
#include "formats/deadlines.h"
#include "raft/driver/driver_state.h"

enum {
    LARGE_BYTES = 1024, /* less passes any link in one packet */
    TELL_FOR_US = 10 * RAFT_DRIVER_HEARTBEAT_US,
};

static bool is_within(uint64_t at_us, uint64_t period_us)
{
    return at_us && clock_boot_us() < at_us + period_us;
}

void raft_driver_note_forward(struct raft_driver *d, struct buf *const *payloads, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += payloads[i]->bytes;
    if (bytes >= LARGE_BYTES)
        d->large_forward_us = clock_boot_us();
}

void raft_driver_note_broken(struct raft_driver *d, raft_id peer)
{
    if (peer != raft_leader(d->core) || !is_within(d->large_forward_us, FORWARD_BREAKS_US))
        return;
    d->lost_forward_us = clock_boot_us();
    d->lost_forward_term = raft_term(d->core);
}

void raft_driver_tell_stalls(struct raft_driver *d)
{
    uint8_t stalls = d->stalls;
    if (raft_net_is_receiving(d->net, raft_leader(d->core)))
        stalls |= RAFT_LINK_RECEIVING;
    /* A leader's death breaks the connection too, and is no news to its successor. */
    if (d->lost_forward_term == raft_term(d->core) && is_within(d->lost_forward_us, TELL_FOR_US))
        stalls |= RAFT_LINK_LOST_FORWARD;
    raft_note_stalls(d->core, stalls);
}

void raft_driver_set_stalls(struct raft_driver *d, uint8_t stalls)
{
    d->stalls = stalls;
    raft_driver_tell_stalls(d);
}

struct raft_driver_progress raft_driver_progress(const struct raft_driver *d)
{
    const struct raft_config *config = raft_config(d->core, NULL);
    uint64_t commit = raft_commit_index(d->core), now_us = clock_boot_us();
    struct raft_driver_progress p = {
        .commit_index = commit,
        .uncommitted = raft_role(d->core) == RAFT_LEADER && commit < raft_last_index(d->core),
        .unsynced = raft_durable_index(d->core) < raft_last_index(d->core),
        .unapplied = d->applied_index < commit && !d->apply_paused,
        .resignation = raft_resignation(d->core)};
    for (uint32_t i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        uint8_t stalls = raft_peer_status(d->core, m->id, now_us).stalls;
        p.stalls |= stalls & RAFT_STALLS;
        p.in_transit |= (stalls & RAFT_LINK_RECEIVING) && (m->voter || m->id == d->identity.id);
        p.lost_forward |= (stalls & RAFT_LINK_LOST_FORWARD) && m->id != d->identity.id;
    }
    return p;
}

bool raft_driver_upload_advances(struct raft_driver *d)
{
    return raft_net_upload_advances(d->net, raft_leader(d->core));
}
