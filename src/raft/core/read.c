/* SPDX-License-Identifier: MIT */
/*
 * read.c - ReadIndex (thesis 6.4): linearizable reads without a log entry.
 *
 * The leader notes its commit index, then proves by a round of heartbeats that it still leads, and
 * answers with the index. A round is a number of the leader's own, and a read asks for one that has
 * not begun: an echo of an earlier round, or of a token that the asker may use twice, proves
 * nothing about the time after the read was asked for (etcd #20418). Until the leader's no-op is
 * committed it does not know what is (etcd #7331), so the index is noted only then. Followers
 * forward the question, and repeat it until there is an answer or another leader: a question may
 * get lost, but how long an answer may take is for the caller to say, over slow links above all.
 * While the leader's lease holds (lease.c) it answers at once.
 *
 * A follower with a read lease (grant.c) answers by itself once the lease's index is committed. If
 * that is not at once it asks the leader too, and the earlier answer counts: reads must not wait
 * for entries that cannot commit because disks are stalled.
 */
#include "raft/core/core.h"

static void reply(struct raft *r, const struct pending_read *p, uint64_t index, bool ok)
{
    if (peer_is_self(r, p->from)) {
        effects_read_done(r, p->token, index, ok);
        return;
    }
    effects_send(r,
                 &(struct raft_msg){.kind = RAFT_MSG_READ_REPLY,
                                    .to = p->from,
                                    .term = r->hard.term,
                                    .read_reply = {.token = p->token, .index = index, .ok = ok}},
                 0);
}

static bool add(struct raft *r, raft_id from, uint64_t token)
{
    if (r->read_count == MAX_READ_TOKENS)
        return false;
    r->reads[r->read_count++] =
        (struct pending_read){.token = token,
                              .from = from,
                              .index = leader_settled(r) ? r->commit_index : 0,
                              .round = r->round + 1};
    if (r->role == RAFT_LEADER && !lease_holds(r))
        r->round_wanted = true;
    return true;
}

static void ask_leader(struct raft *r, uint64_t token)
{
    r->read_requests++;
    effects_send(
        r,
        &(struct raft_msg){
            .kind = RAFT_MSG_READ, .to = r->leader, .term = r->hard.term, .read = {.token = token}},
        0);
}

void read_ask(struct raft *r, uint64_t token)
{
    if (r->leader == 0) {
        r->out->refusal = RAFT_NO_LEADER;
        return;
    }
    if (!add(r, r->options.id, token)) {
        r->out->refusal = RAFT_BUSY;
        return;
    }
    if (r->role == RAFT_LEADER)
        return;
    raft_note_read(r, r->now_us);
    holder_renew(r); /* before the question, so that the lease is there for the next read */
    if (r->read_count == 1)
        r->ask_again_us = r->now_us + r->options.election_us;
    if (holder_read_index(r) != r->commit_index || r->commit_index == 0)
        ask_leader(r, token);
}

static bool is_pending(const struct raft *r, raft_id from, uint64_t token)
{
    for (uint32_t k = 0; k < r->read_count; k++)
        if (r->reads[k].from == from && r->reads[k].token == token)
            return true;
    return false;
}

void read_on_request(struct raft *r, const struct raft_msg *m)
{
    if (r->role == RAFT_LEADER && is_pending(r, m->from, m->read.token))
        return; /* asked again: the answer is on its way */
    if (r->role != RAFT_LEADER || !add(r, m->from, m->read.token))
        reply(r, &(struct pending_read){.token = m->read.token, .from = m->from}, 0, false);
}

static void drop(struct raft *r, uint32_t k)
{
    r->read_count--;
    for (; k < r->read_count; k++)
        r->reads[k] = r->reads[k + 1];
}

void read_on_reply(struct raft *r, const struct raft_msg *m)
{
    if (m->from != r->leader || r->role == RAFT_LEADER)
        return;
    for (uint32_t k = 0; k < r->read_count; k++) {
        if (r->reads[k].token != m->read_reply.token)
            continue;
        effects_read_done(r, m->read_reply.token, m->read_reply.index, m->read_reply.ok);
        drop(r, k);
        return;
    }
}

/* Answers what a quorum has confirmed. Rounds grow along the list, so the first refusal ends it. */
void read_confirm(struct raft *r)
{
    bool echoed[RAFT_MAX_MEMBERS];
    uint32_t done = 0;
    if (!leader_settled(r))
        return;
    bool leased = lease_holds(r);
    for (; done < r->read_count; done++) {
        struct pending_read *p = &r->reads[done];
        for (uint32_t i = 0; i < r->config.count; i++)
            echoed[i] = peer_is_self(r, r->peers[i].id) || r->peers[i].round >= p->round;
        if (!leased && !quorum_reached(&r->config, echoed))
            break;
        reply(r, p, p->index ? p->index : r->commit_index, true);
    }
    for (uint32_t k = done; done > 0 && k < r->read_count; k++)
        r->reads[k - done] = r->reads[k];
    r->read_count -= done;
}

/* A lease that holds at any moment after a read was asked for gives it its index. */
void read_serve_by_lease(struct raft *r)
{
    uint64_t index = holder_read_index(r);
    uint32_t kept = 0;
    for (uint32_t k = 0; k < r->read_count; k++) {
        struct pending_read *p = &r->reads[k];
        if (p->index == 0)
            p->index = index;
        if (p->index && p->index <= r->commit_index)
            reply(r, p, p->index, true);
        else
            r->reads[kept++] = *p;
    }
    r->read_count = kept;
}

void read_fail_all(struct raft *r)
{
    for (uint32_t k = 0; k < r->read_count; k++)
        reply(r, &r->reads[k], 0, false);
    r->read_count = 0;
}

/* A question, or its answer, may have been lost. */
void read_tick(struct raft *r)
{
    if (r->role == RAFT_LEADER || r->read_count == 0 || r->now_us < r->ask_again_us)
        return;
    r->ask_again_us = r->now_us + r->options.election_us;
    for (uint32_t k = 0; k < r->read_count; k++)
        ask_leader(r, r->reads[k].token);
}
