/* SPDX-License-Identifier: MIT */
#include "node/status/watches/quorum_watch.h"

#include "base/memory.h"
#include "base/report.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "node/status/status_state.h"

enum { LOST_AFTER_US = 3 * 1000 * 1000 };

bool quorum_watch_note_leader(struct node *n, const struct raft_driver_status *status)
{
    struct quorum_watch *w = &n->status->quorum;
    if (status->leader == w->leader && status->term == w->term)
        return false;
    w->leader = status->leader;
    w->term = status->term;
    const struct raft_driver_member_status *leader = raft_status_find(status, status->leader);
    if (status->leader && leader) {
        report_info("%s is the leader in term %ju", leader->member.name, (uintmax_t)status->term);
        event_lines_leader(n, leader->member.name);
    }
    return true;
}

/* False: this node has no cluster yet, and joining.c says why. */
static bool log_quorum_lost(struct node *n)
{
    struct health health;
    struct raft_driver_status *raft = node_raft_status(n);
    bool member = raft->member_count > 0;
    if (member) {
        health_watch_line(n, raft, &health);
        report_warn("%s", health.line);
    }
    memory_free(raft);
    return member;
}

uint64_t quorum_watch_pump(struct node *n, uint64_t now_us)
{
    struct quorum_watch *w = &n->status->quorum;
    uint64_t since_us = n->requests->contact.no_leader_since_us;
    if (since_us == 0 && w->lost_since_us == 0)
        return UINT64_MAX;
    if (since_us == 0) {
        report_info("quorum restored after %ju s",
                    (uintmax_t)(now_us - w->lost_since_us) / 1000000);
        w->lost_since_us = 0;
    } else if (w->lost_since_us == 0) {
        /* The gap of a planned stop says nothing about the quorum. */
        uint64_t due_us = (since_us > n->started_us ? since_us : n->started_us) + LOST_AFTER_US;
        if (now_us < due_us)
            return due_us;
        if (!log_quorum_lost(n))
            return now_us + LOST_AFTER_US;
        w->lost_since_us = since_us;
    }
    return UINT64_MAX;
}
