/* SPDX-License-Identifier: MIT */
#include "node/repair/divergence.h"

static bool differs(const struct replicas *r, const struct raft_driver_member_status *m)
{
    uint64_t own;
    return m->member.id != r->self && m->report.index &&
           store_fingerprint_at(r->own, m->report.index, &own) && own != m->report.fingerprint;
}

const struct raft_member *divergence_find_member(const struct replicas *r)
{
    for (uint32_t i = 0; i < r->raft->member_count; i++)
        if (differs(r, &r->raft->members[i]))
            return &r->raft->members[i].member;
    return NULL;
}

/* The other voters that have reported the same, if they are a majority of all voters. */
static struct majority count_agreeing(const struct replicas *r, const struct raft_net_report *with)
{
    struct majority found = {.index = with->index};
    uint32_t voters = 0;
    for (uint32_t i = 0; i < r->raft->member_count; i++) {
        const struct raft_driver_member_status *m = &r->raft->members[i];
        voters += m->member.voter;
        if (m->member.voter && m->member.id != r->self && m->report.index == with->index &&
            m->report.fingerprint == with->fingerprint)
            found.ids[found.count++] = m->member.id;
    }
    return found.count > voters / 2 ? found : (struct majority){0};
}

struct majority divergence_find_majority(const struct replicas *r)
{
    struct majority found = {0};
    for (uint32_t i = 0; i < r->raft->member_count && found.count == 0; i++)
        if (differs(r, &r->raft->members[i]))
            found = count_agreeing(r, &r->raft->members[i].report);
    return found;
}

void divergence_follow_leader(const struct replicas *r, struct store_mark *mark)
{
    if (r->raft->leader == r->self || !divergence_find_member(r))
        return;
    const struct raft_driver_member_status *m = raft_status_find(r->raft, r->raft->leader);
    if (m && m->report.index && store_fingerprint_at(r->own, m->report.index, &mark->fingerprint))
        mark->index = m->report.index;
}

bool divergence_allows_source(const struct replicas *r, const struct majority *majority,
                              raft_id member)
{
    bool majority_remains = false;
    for (uint32_t i = 0; i < majority->count; i++) {
        if (majority->ids[i] == member)
            return true;
        majority_remains = majority_remains || raft_status_find(r->raft, majority->ids[i]);
    }
    if (majority_remains || (majority->count && member == r->self))
        return false;
    bool it_differs = false, all_differ = true;
    for (uint32_t i = 0; i < r->raft->member_count; i++) {
        const struct raft_driver_member_status *m = &r->raft->members[i];
        bool other = differs(r, m);
        it_differs = it_differs || (other && m->member.id == member);
        all_differ = all_differ && (other || m->member.id == r->self);
    }
    return !it_differs || all_differ;
}
