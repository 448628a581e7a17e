/* SPDX-License-Identifier: MIT */
#include "node/fallback.h"

#include "node/node_state.h"
#include "node/repair/store_repair.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "store/sqlite/vfs.h"

/* A member has applied the configuration that added it, and so all that came before. */
static bool is_fit(struct node *n)
{
    return n->options->consistency == CONSISTENCY_FALLBACK && n->dir.state == DATADIR_MEMBER &&
           store_applied_index(n->store) > 0 && store_repair_is_sound(n);
}

static bool is_active(const struct node *n)
{
    return outage_falls_back(&n->fallback->outage, n->requests->contact.timeout_us);
}

static void seek_read_index(struct node *n, uint64_t now_us)
{
    struct fallback *f = n->fallback;
    struct freshness *freshness = &n->requests->freshness;
    if (freshness->as_of_us <= f->quorumless_us)
        freshness_renew(freshness, n->driver, now_us);
    if (freshness->as_of_us > f->quorumless_us)
        f->read_index = freshness->index;
}

static bool has_advanced(struct node *n, uint64_t now_us)
{
    const struct fallback *f = n->fallback;
    struct raft_driver_progress raft = raft_driver_progress(n->driver);
    return store_applied_index(n->store) != f->applied_index ||
           (raft.in_transit && !raft.unapplied) ||
           fetching_has_advanced(n->catchup->fetching, f->sampled_us,
                                 vfs_transfers() != f->transfers, now_us);
}

static enum outage_sample sample(struct node *n, uint64_t now_us)
{
    struct fallback *f = n->fallback;
    struct barriers *barriers = n->requests->barriers;
    if (!is_fit(n))
        return OUTAGE_OVER;
    if (barriers_lack_quorum(barriers, now_us)) {
        f->quorumless_us = now_us;
        f->read_index = 0;
        return OUTAGE_NO_QUORUM;
    }
    if (!f->outage.has_begun || barriers_progress(barriers).advanced != f->passed)
        return OUTAGE_OVER;
    if (f->read_index == 0)
        seek_read_index(n, now_us);
    if (f->read_index && f->read_index <= barriers_applied_index(barriers))
        return OUTAGE_OVER;
    if (has_advanced(n, now_us))
        return OUTAGE_ADVANCING;
    return f->read_index && raft_driver_leader(n->driver) ? OUTAGE_STUCK : OUTAGE_UNDECIDED;
}

uint64_t node_pump_fallback(struct node *n, uint64_t now_us)
{
    struct fallback *f = n->fallback;
    bool was_active = is_active(n), had_begun = f->outage.has_begun;
    outage_observe(&f->outage, sample(n, now_us), now_us - f->sampled_us);
    if (is_active(n) != was_active || f->outage.has_begun != had_begun)
        node_announce_status(n);
    if (!f->outage.has_begun)
        return UINT64_MAX;
    f->sampled_us = now_us;
    f->passed = barriers_progress(n->requests->barriers).advanced;
    f->applied_index = store_applied_index(n->store);
    f->transfers = vfs_transfers();
    return now_us + CONTACT_POLL_MS * 1000;
}

enum backend_fallback node_fallback(struct node *n)
{
    if (!is_fit(n))
        return BACKEND_FALLBACK_NEVER;
    return is_active(n) ? BACKEND_FALLBACK_ACTIVE : BACKEND_FALLBACK_READY;
}

bool node_fallback_is_suspended(const struct node *n)
{
    return n->fallback->outage.has_begun && !is_active(n);
}
