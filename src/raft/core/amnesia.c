/* SPDX-License-Identifier: MIT */
/*
 * amnesia.c - a log that was put back to an earlier state: a restored backup or machine snapshot, a
 * disk that lied about a sync.
 *
 * Raft rests on votes and acknowledgements that are not forgotten. A log that went back looks
 * sound, so only what other members say can prove the loss, and only these two facts do:
 *
 *  1. This node has forgotten. A leader tells a member of no commit above what that member has
 *     acknowledged in the leader's term, and an acknowledgement waits until term and entries are
 *     durable. So a heartbeat that tells of a commit above the durable log, or of any commit in a
 *     term that this node has never seen, answers an acknowledgement which is gone. So does one
 *     that tells of a commit at which this log then turns out to differ from that leader's.
 *  2. The leader has forgotten, or those who elected it: its log differs from this node's at an
 *     entry that is committed. This node may be the last to have it.
 *
 * Neither happens to a healthy member: a write on its way was not acknowledged, a restart keeps
 * what is durable, and a log begins anew only behind a snapshot of committed entries. No proof is a
 * refusal, which may be late, nor what an earlier leader knew of this node's log (`match`).
 *
 * With either proof the core falls silent: it neither votes, acknowledges, leads nor installs
 * anything until it is started anew. What becomes of the directory is for the node to decide.
 *
 * What cannot be known here: a leader that took office while this node was down has no
 * acknowledgement of it, so its heartbeats prove nothing. It sends the lost entries again, which
 * mends the log. But a vote that is given before that may elect a leader without entries that only
 * this node and one that is down had acknowledged. Where the others know of a start of this node
 * that its directory does not, they say so before they exchange anything else, and the caller steps
 * RAFT_FORGOTTEN; where the backup was taken during the last start, they cannot. Then the entries
 * are still on the node that was down, which finds the second proof, save in what the leader has
 * compacted.
 *
 * A majority that went back at once may elect in a term that it has had before. Entries of that
 * term have the same index and term in both histories, and look the same. Then it is the members'
 * fingerprints that differ, once their trees have reached the same index.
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
