/* SPDX-License-Identifier: MIT */
/*
 * disk.c - a disk that is full, one that is stalled, and one whose files are lost.
 *
 * Full: the log has only its reserve left, and says so (RAFT_DISK). Reads go on; what may use the
 * reserve is what makes room, what elects, and what changes members:
 *
 *  - a leader whose own disk is full, or that needs a full one for a majority of those that answer,
 *    takes only proposals that free space, so that its callers hear "no space" instead of waiting.
 *    If the others have room it hands over. Where no snapshot would find room, a member that is
 *    catching up goes first: the other members' logs may lack what it needs;
 *  - while it does so it says so in its appends, and then its followers use their reserve for
 *    whatever it sends;
 *  - a disk counts as full while there is some room still, so that followers with equal disks do
 *    not fall behind for what a leader took last; once that is gone, too,
 *  - a full follower takes no ordinary entries, as if they had been lost: they would block its
 *    log, and with it the votes behind them. It lags until there is room again.
 *
 * Still: heartbeats do not wait for the disk, so a leader with a dead one would lead for ever
 * (hashicorp/raft #503). Without progress for an election timeout it hands over, or steps down, if
 * a majority with working disks is there; another leader could not even be elected by disks that
 * stand still. Each member says with its answers how its disk is.
 *
 * Lost: the node's next start would not find what it promises now. It counts as still for ever,
 * also with nothing to write, and it neither appends, votes nor campaigns. It does answer
 * heartbeats, so that reads go on if all members have lost their files.
 */
#include "raft/core/core.h"

/* A write that ended while this node was away (election.c) has not been reported yet. */
static uint64_t still_since_us(const struct raft *r)
{
    return r->log.write_since_us > r->back_us ? r->log.write_since_us : r->back_us;
}

static bool is_still(const struct raft *r, uint64_t for_us)
{
    if (r->disk_lost_us)
        return r->now_us >= r->disk_lost_us + for_us;
    return r->log.write_count > 0 && r->now_us >= still_since_us(r) + for_us;
}

static uint64_t patience_us(const struct raft *r)
{
    return patience_timeout_us(&r->disk_patience, r->options.election_us, r->now_us);
}

void disk_learn(struct raft *r, uint64_t write_id)
{
    const struct logview *v = &r->log;
    if (v->write_count > 0 && write_id >= v->writes[v->write_head].id)
        patience_learn(&r->disk_patience, r->now_us - still_since_us(r), r->options.election_us,
                       r->now_us);
}

void raft_note_lost(struct raft *r, uint64_t now_us)
{
    assert(now_us > 0 && r->disk_lost_us == 0);
    r->disk_lost_us = now_us;
}

struct raft_disk_state disk_state(const struct raft *r)
{
    return (struct raft_disk_state){.full = r->disk_full,
                                    .stalled = r->disk_lost_us || is_still(r, patience_us(r))};
}

/* Or it may yet, since this leader is new. */
static bool answers(const struct raft *r, const struct progress *p, uint32_t grace_us)
{
    uint64_t since_us = p->contact_us > r->role_since_us ? p->contact_us : r->role_since_us;
    since_us += grace_us;
    return peer_is_self(r, p->id) ||
           election_silence_us(r, since_us, r->now_us) < r->options.election_us;
}

enum asked { ANSWERS, WITH_ROOM, NOT_STALLED };

/* Whether a majority answers, and has such disks. */
static bool quorum_of(const struct raft *r, enum asked asked)
{
    bool yes[RAFT_MAX_MEMBERS];
    uint32_t grace_us = asked == WITH_ROOM ? r->options.room_grace_us : 0;
    for (uint32_t i = 0; i < r->config.count; i++) {
        const struct progress *p = &r->peers[i];
        struct raft_disk_state disk = peer_is_self(r, p->id) ? disk_state(r) : p->disk;
        yes[i] = answers(r, p, grace_us) && !(asked == WITH_ROOM && disk.full) &&
                 !(asked == NOT_STALLED && disk.stalled);
    }
    return quorum_reached(&r->config, yes);
}

bool disk_refuses(const struct raft *r)
{
    return r->disk_full || (quorum_of(r, ANSWERS) && !quorum_of(r, WITH_ROOM));
}

void disk_watch(struct raft *r)
{
    uint64_t timeout_us = patience_us(r);
    uint64_t told_us = timeout_us + 3 * r->options.heartbeat_us / 2; /* so are the others' states */
    bool others_work = is_still(r, told_us) && quorum_of(r, NOT_STALLED);
    bool needed = r->disk_crowded && raft_catching_up_index(r) != UINT64_MAX;
    bool others_have_room = r->disk_full && !needed && quorum_of(r, WITH_ROOM);
    raft_id successor = others_work || others_have_room ? leader_best_successor(r, true) : 0;
    if (successor == 0)
        return;
    if (is_still(r, 2 * timeout_us))
        become_follower(r, r->hard.term, 0);
    else if (r->transfer_to == 0)
        leader_begin_transfer(r, successor);
}
