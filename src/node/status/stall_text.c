/* SPDX-License-Identifier: MIT */
#include "node/status/stall_text.h"

#include <errno.h>

#include "daemon/stall.h"
#include "disk/disk_error.h"
#include "formats/deadlines.h"

enum { MOST_NAMED = 4 };

const char stall_resigned_text[] =
    "gave up leadership: a majority answered this node's heartbeats but received no entries. Check "
    "the MTU of this node's network interface and switch port, then its disk";

static uint8_t own_stalls(const struct stall_facts *f)
{
    for (uint32_t i = 0; f->details && i < f->raft->member_count; i++)
        if (f->raft->members[i].member.id == f->self)
            return f->details[i].stalls;
    return 0;
}

static const char *leader_name(const struct stall_facts *f)
{
    const struct raft_driver_member_status *leader = raft_status_find(f->raft, f->raft->leader);
    return leader ? leader->member.name : "(unknown)";
}

/* Adds "node2, node3" for the members that have this stall; returns how many there are. */
static uint32_t add_members(const struct stall_facts *f, struct text *t, enum raft_stall stall)
{
    uint32_t count = 0;
    for (uint32_t i = 0; f->details && i < f->raft->member_count; i++)
        if ((f->details[i].stalls & stall) && count++ < MOST_NAMED)
            text_add(t, "%s%s", count > 1 ? ", " : "", f->raft->members[i].member.name);
    if (count > MOST_NAMED)
        text_add(t, " and %u more", count - MOST_NAMED);
    return count;
}

bool stall_is_own(const struct stall_facts *f)
{
    return own_stalls(f) || f->resigned;
}

enum health_condition stall_add_applying(const struct stall_facts *f, struct text *t)
{
    struct disk_error error = disk_error_of(f->apply_error);
    if (f->apply_error == -ENOSPC)
        return health_add(t, HEALTH_DISK_FULL, "disk full: free up space for %s", f->data_dir);
    if (f->apply_error)
        return health_add(t, HEALTH_APPLYING_STALLED,
                          "applying stalled: %s/store.db cannot be written: %s. Reads and changes "
                          "on this node fail; %s",
                          f->data_dir, error.name, error.remedy);
    if (own_stalls(f) & RAFT_STALL_APPLYING)
        return health_add(t, HEALTH_APPLYING_STALLED,
                          "applying stalled: no progress for over %d s. Check the disk of %s; if "
                          "it responds, restart this node",
                          STALL_APPLYING_S, f->data_dir);
    return HEALTH_OK;
}

static bool add_starved(const struct stall_facts *f, struct text *t)
{
    uint32_t count = add_members(f, t, RAFT_STALL_ENTRIES);
    if (count)
        text_add(
            t,
            " %s no entries; check the MTU between %s and the leader, %s, then the leader's disk",
            count == 1 ? "answers heartbeats but receives" : "answer heartbeats but receive",
            count == 1 ? "it" : "them", leader_name(f));
    return count > 0;
}

static enum health_condition add_own(const struct stall_facts *f, struct text *t)
{
    uint8_t own = own_stalls(f);
    if (own & RAFT_STALL_HOUSEKEEPING)
        return health_add(t, HEALTH_HOUSEKEEPING_STALLED,
                          "housekeeping stalled: this node leads and cannot query %s/store.db, so "
                          "no TTL and no lock lease ends. Check its disk",
                          f->data_dir);
    if (own & RAFT_STALL_COMMITS)
        return health_add(t, HEALTH_COMMITS_STALLED,
                          "commits stalled: this node leads and has committed nothing for over %d "
                          "s. See health: on the other members, and check the network between them",
                          STALL_S);
    if (own & (RAFT_STALL_CHANGES | RAFT_STALL_READS))
        return health_add(t,
                          own & RAFT_STALL_CHANGES ? HEALTH_CHANGES_STALLED : HEALTH_READS_STALLED,
                          "%s stalled: no progress for over %d s. Check this node's disk, its "
                          "network and MTU, and health: on the leader, %s",
                          own & RAFT_STALL_CHANGES ? "changes" : "reads", STALL_S, leader_name(f));
    return HEALTH_OK;
}

static bool add_others(const struct stall_facts *f, struct text *t, enum raft_stall stall,
                       const char *work)
{
    if (!add_members(f, t, stall))
        return false;
    text_add(t, ": %s stalled, see health: there", work);
    return true;
}

/* Causes come before their symptoms. */
enum health_condition stall_add_other(const struct stall_facts *f, struct text *t)
{
    if (add_starved(f, t))
        return HEALTH_ENTRIES_STALLED;
    if (f->resigned)
        return health_add(t, HEALTH_GAVE_UP_LEADERSHIP, "%s", stall_resigned_text);
    enum health_condition own = add_own(f, t);
    if (own != HEALTH_OK)
        return own;
    bool others = add_others(f, t, RAFT_STALL_APPLYING, "applying") ||
                  add_others(f, t, RAFT_STALL_HOUSEKEEPING, "housekeeping") ||
                  add_others(f, t, RAFT_STALL_COMMITS, "commits") ||
                  add_others(f, t, RAFT_STALL_CHANGES, "changes") ||
                  add_others(f, t, RAFT_STALL_READS, "reads");
    return others ? HEALTH_MEMBER_STALLED : HEALTH_OK;
}

bool stall_add_timeouts(const struct stall_facts *f, struct text *t)
{
    if (!timing_out_describe(f->timing_out, t))
        return false;
    bool leads = f->raft->leader == f->self;
    if (f->bottleneck == BOTTLENECK_DISK)
        text_add(t, "This node stores changes too slowly: check the disk of %s, or write less",
                 f->data_dir);
    else if (f->bottleneck == BOTTLENECK_LINK && leads)
        text_add(t, "This node leads, and its link to the other voters is too slow: check the "
                    "network, write less, or choose another leader with raftfsctl lead");
    else if (f->bottleneck == BOTTLENECK_LINK)
        text_add(t,
                 "The link between this node and the leader, %s, is too slow: check the network "
                 "at both ends, or write less",
                 leader_name(f));
    else if (leads)
        text_add(t, "This node leads, and the other voters answer too slowly: check their disks "
                    "and the network, or write less");
    else
        text_add(t,
                 "The leader, %s, answers too slowly: check the voters' disks and the network, or "
                 "write less",
                 leader_name(f));
    return true;
}

/*
 * A voter that goes on refusing pre-votes follows a leader, or it would be elected itself. A node
 * without a vote asks for none, and knows only that it reaches a majority.
 */
bool stall_add_cut_link(const struct raft_driver_status *raft, struct text *t)
{
    const char *bridge = NULL;
    uint32_t voters = 0, up = 0;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        voters += m->member.voter;
        up += m->member.voter && m->up;
        if (m->member.voter && m->up && (m->refuses_vote || !raft->voter))
            bridge = m->member.name;
    }
    if (!bridge || up <= voters / 2)
        return false;
    text_add(t,
             " cannot be reached from this node, but a majority can. If %s has a leader, only this "
             "node's link to that leader is down: repair it, or run raftfsctl lead %s on %s. If it "
             "has none, start the stopped members",
             bridge, bridge, bridge);
    return true;
}
