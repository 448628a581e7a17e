/* SPDX-License-Identifier: MIT */
/*
 * amnesia.c - detects a log that was rolled back: a restored backup or VM snapshot, or a disk that
 * lied about a sync.
 *
 * Raft assumes that votes and acknowledgements are never forgotten. A rolled-back log looks intact,
 * so only other members' messages can prove the loss. There are two proofs:
 *
 *  1. This node lost entries. A leader never sends a member a commit index above what that member
 *     has acknowledged in the leader's term, and an acknowledgement waits until term and entries
 *     are durable. So a heartbeat with a commit index above the durable log, or with any commit in
 *     a term that this node has never seen, answers an acknowledgement that was lost. So does one
 *     with a commit index at which this log then turns out to differ from that leader's.
 *  2. The leader, or those who elected it, lost entries: its log differs from this node's at a
 *     committed entry. This node may have the last copy.
 *
 * Neither happens to a healthy member: a write in flight was not acknowledged, a restart keeps what
 * is durable, and a log is reset only after a snapshot of committed entries. A rejection is no
 * proof, since it may be late; nor is an earlier leader's `match` for this node.
 *
 * After either proof the core goes silent: it does not vote, acknowledge, lead or install anything
 * until it is restarted. The node decides what happens to the directory.
 *
 * What cannot be detected here: a leader that was elected while this node was down has no
 * acknowledgement from it, so its heartbeats prove nothing. It resends the lost entries, which
 * repairs the log. But a vote before that may elect a leader that lacks entries which only this
 * node and a stopped one had acknowledged. If the others know a boot ID of this node that its
 * directory does not, they say so in the handshake, and the caller steps RAFT_FORGOTTEN; if the
 * backup was taken during the last run, they cannot. The entries are then still on the stopped
 * node, which finds the second proof, except in the part of the log that the leader has compacted.
 *
 * A majority that was rolled back together may elect a leader in a term that it has used before.
 * Entries of that term then have the same index and term in both histories. The members'
 * fingerprints reveal this once their trees reach the same index.
 */
#include "raft/core/core.h"

static void found(struct raft *r, enum raft_amnesia whose, uint64_t index)
{
    if (r->amnesia)
        return;
    r->amnesia = r->out->amnesia = whose;
    r->out->amnesia_index = index;
    become_follower(r, r->hard.term, 0);
}

void amnesia_of_own(struct raft *r)
{
    found(r, RAFT_AMNESIA_OWN, 0);
}

void amnesia_check_heartbeat(struct raft *r, const struct raft_msg *m)
{
    uint64_t acknowledged = m->term > r->hard.term ? 0 : r->log.durable_index;
    if (m->term >= r->hard.term && m->heartbeat.commit > acknowledged)
        found(r, RAFT_AMNESIA_OWN, m->heartbeat.commit);
    if (m->term > r->acknowledged_term ||
        (m->term == r->acknowledged_term && m->heartbeat.commit > r->acknowledged_index)) {
        r->acknowledged_term = m->term;
        r->acknowledged_index = m->heartbeat.commit;
    }
}

void amnesia_check_mismatch(struct raft *r, const struct raft_msg *m)
{
    if (m->term == r->acknowledged_term && m->append.prev_index <= r->acknowledged_index)
        found(r, RAFT_AMNESIA_OWN, r->acknowledged_index);
}

void amnesia_of_leader(struct raft *r, uint64_t index)
{
    assert(index <= r->commit_index);
    found(r, RAFT_AMNESIA_LEADER, index);
}
