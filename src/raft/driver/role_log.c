/* SPDX-License-Identifier: MIT */
/*
 * role_log.c - debug lines that say why this node's role, term or leader changed.
 *
 * The core is pure and logs nothing. Each change is the effect of one event, so the cause is
 * derived from that event and the state before and after it.
 */
#include <stdio.h>

#include "base/report.h"
#include "raft/driver/driver_state.h"

static const char *const role_names[] = {[RAFT_FOLLOWER] = "follower",
                                         [RAFT_PRE_CANDIDATE] = "pre-candidate",
                                         [RAFT_CANDIDATE] = "candidate",
                                         [RAFT_LEADER] = "leader"};

static const char *name_of(const struct raft_driver *d, raft_id id)
{
    const struct raft_member *member = raft_config_find(raft_config(d->core, NULL), id);
    return member ? member->name : "(name unknown)";
}

static const char *message_cause(const struct raft_msg *msg, enum raft_role role)
{
    switch (msg->kind) {
    case RAFT_MSG_PREVOTE:
        return "pre-vote request";
    case RAFT_MSG_PREVOTE_REPLY:
        return role == RAFT_CANDIDATE ? "won the pre-vote with the reply" : "higher term";
    case RAFT_MSG_VOTE:
        return msg->vote.transfer ? "vote request after a leadership transfer" : "vote request";
    case RAFT_MSG_VOTE_REPLY:
        return role == RAFT_LEADER ? "won the election with the vote" : "higher term";
    case RAFT_MSG_APPEND:
        return "log entries";
    case RAFT_MSG_HEARTBEAT:
        return "heartbeat";
    case RAFT_MSG_TIMEOUT_NOW:
        return "leadership transfer";
    default:
        return "message";
    }
}

static const char *step_down_cause(const struct raft_driver *d, uint64_t now_us)
{
    const struct raft_member *self = raft_config_find(raft_config(d->core, NULL), d->identity.id);
    if (!self || !self->voter)
        return "this node is no longer a voter";
    if (raft_peer_status(d->core, d->identity.id, now_us).disk.stalled)
        return "this node's disk is stalled";
    if (raft_resignation(d->core).at_us == now_us)
        return "its entries do not reach a majority";
    return "no response from a majority";
}

static const char *local_cause(const struct raft_driver *d, const struct raft_event *event,
                               const struct role_before *before)
{
    if (event->kind == RAFT_PEER_LOST)
        return "the leader's process has exited";
    if (event->kind == RAFT_FORGOTTEN)
        return "this node's data directory was rolled back";
    if (event->kind == RAFT_INSTALLED)
        return "installed a snapshot";
    if (raft_role(d->core) == RAFT_LEADER)
        return "won the election";
    if (before->role == RAFT_LEADER)
        return step_down_cause(d, event->now_us);
    return before->leader ? "no heartbeat from the leader" : "election timeout without a leader";
}

void raft_driver_log_role(const struct raft_driver *d, const struct raft_event *event,
                          const struct role_before *before)
{
    enum raft_role role = raft_role(d->core);
    uint64_t term = raft_term(d->core);
    raft_id leader = raft_leader(d->core);
    if (role == before->role && term == before->term && leader == before->leader)
        return;
    char cause[128];
    bool timed_out = before->role == RAFT_LEADER && term == before->term;
    if (event->kind == RAFT_MESSAGE && !timed_out)
        snprintf(cause, sizeof(cause), "%s from %s", message_cause(event->message, role),
                 name_of(d, event->message->from));
    else
        snprintf(cause, sizeof(cause), "%s", local_cause(d, event, before));
    report_debug("%s -> %s in term %ju, leader %s: %s", role_names[before->role], role_names[role],
                 (uintmax_t)term, leader ? name_of(d, leader) : "unknown", cause);
}
