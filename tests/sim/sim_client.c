/* SPDX-License-Identifier: MIT */
/*
 * sim_client.c - the modelled clients: proposals and reads, and what they were promised.
 *
 * An operation is proposed once, under a number of its own. A follower forwards it, and what the
 * leader then says that it has refused must be in no log. An operation is acknowledged as soon as
 * the node that took it has applied it: the earliest moment at which anybody could tell a user,
 * hence the hardest for reads. The state machine is a function of the committed prefix, on which
 * all nodes agree (sim_check.c), so a read is linearizable exactly if its index reaches everything
 * that had been committed anywhere when it was asked, and nothing that is not committed when it is
 * answered.
 *
 * One thing makes reads stale: a clock that stands still while its machine is paused. When it goes
 * on, a leader there takes its lease for valid, though the others' promises have ended. That lasts
 * at most as long as a lease, so reads that are asked for within that time after such a pause may
 * be stale, and are counted; no other may. The same holds for a follower's lease. If the paused
 * node runs with -o lease=off, there is no such time.
 */
#include <inttypes.h>
#include <string.h>

#include "base/memory.h"
#include "formats/level.h"
#include "sim_world.h"

/* ---- Proposals ---- */

static struct sim_op *new_op(struct sim_client *c, const struct sim_op *op)
{
    if (c->op_count == c->op_capacity) {
        c->op_capacity = c->op_capacity ? 2 * c->op_capacity : 1024;
        c->ops = memory_realloc(c->ops, c->op_capacity * sizeof(c->ops[0]));
    }
    c->ops[c->op_count] = *op;
    return &c->ops[c->op_count++];
}

bool sim_client_propose(struct sim_world *w, struct sim_slot *s, uint32_t count)
{
    struct sim_entry entries[RAFT_MAX_PROPOSE];
    struct sim_client *c = &w->client;
    const struct sim_op op = {.state = SIM_OP_WAITING,
                              .slot = s->index,
                              .life = s->life,
                              .boot = s->boots,
                              .frees_space = sim_chance(&w->rng, 100)};
    for (uint32_t i = 0; i < count; i++) {
        entries[i] =
            (struct sim_entry){.kind = RAFT_ENTRY_COMMAND,
                               .payload = c->op_count + 1,
                               .bytes = (uint32_t)sim_between(&w->rng, 1, w->swarm.entry_bytes)};
        new_op(c, &op);
    }
    sim_slot_enter(w, s);
    enum raft_driver_sent sent = sim_node_propose(&s->node, entries, count);
    sim_slot_leave(w, s);
    const bool is_sent = sent == RAFT_SENT_APPENDED || sent == RAFT_SENT_FORWARDED;
    if (is_sent && w->history.level < LEVEL_OLDEST)
        sim_world_fail(w, "18: node %" PRIu64 " proposes at level %u", s->node.id,
                       w->history.level);
    if (is_sent)
        return true;
    sim_client_refused(w, entries[0].payload, count);
    c->op_count -= count; /* nothing happened; the numbers are free */
    return false;
}

void sim_client_appended(struct sim_world *w, const struct sim_slot *s,
                         const struct sim_write *write)
{
    for (uint32_t i = 0; i < write->count && write->entries[i].payload; i++) {
        struct sim_op *op = &w->client.ops[write->entries[i].payload - 1];
        if (op->index || op->state != SIM_OP_WAITING)
            sim_world_fail(w, "11: node %" PRIu64 " appends operation %" PRIu64 " %s", s->node.id,
                           write->entries[i].payload, op->index ? "again" : "after its refusal");
        op->index = s->node.out->first_index + i;
        op->term = raft_term(s->node.core);
    }
}

void sim_client_refused(struct sim_world *w, uint64_t first_payload, uint32_t count)
{
    for (uint64_t payload = first_payload; payload < first_payload + count; payload++) {
        struct sim_op *op = &w->client.ops[payload - 1];
        if (op->index)
            sim_world_fail(w, "11: operation %" PRIu64 " is refused, but was appended at %" PRIu64,
                           payload, op->index);
        op->state = SIM_OP_REFUSED;
    }
}

/*
 * What stands at the index where an operation was put decides about it; on the node that took it,
 * and in the process that took it, since nobody else can answer the caller.
 */
void sim_client_applied(struct sim_world *w, struct sim_slot *s, uint64_t index)
{
    const struct sim_entry *e = sim_log_at(&s->node.log, index);
    if (e->payload == 0 || e->payload > w->client.op_count)
        return;
    struct sim_op *op = &w->client.ops[e->payload - 1];
    if (op->state != SIM_OP_WAITING || op->slot != s->index || op->life != s->life ||
        op->boot != s->boots)
        return;
    if (op->index != index || op->term != e->term)
        sim_world_fail(w,
                       "11: operation %" PRIu64 " accepted at %" PRIu64 " t%" PRIu64
                       " was applied at %" PRIu64 " t%" PRIu64,
                       e->payload, op->index, op->term, index, e->term);
    op->state = SIM_OP_ACKED;
    w->client.acked++;
}

/* ---- Reads ---- */

static bool asked_here(const struct sim_read *read, const struct sim_slot *s)
{
    return read->slot == s->index && read->life == s->life && read->boot == s->boots;
}

void sim_client_read(struct sim_world *w, struct sim_slot *s)
{
    struct sim_client *c = &w->client;
    if (c->read_count == sizeof(c->reads) / sizeof(c->reads[0]))
        return;
    struct sim_read *read = &c->reads[c->read_count++];
    *read = (struct sim_read){.token = ++c->tokens,
                              .slot = s->index,
                              .life = s->life,
                              .boot = s->boots,
                              .floor = w->history.commit,
                              .asked_at_us = w->now_us};
    uint64_t token = read->token;
    bool asked = raft_driver_read(sim_slot_enter(w, s), token);
    sim_slot_leave(w, s);
    if (asked)
        return;
    for (uint32_t i = 0; i < c->read_count; i++)
        if (c->reads[i].token == token)
            c->reads[i] = c->reads[--c->read_count];
}

bool sim_client_in_doubt(const struct sim_world *w, uint64_t at_us)
{
    return w->swarm.lease_us && at_us < w->doubt_until_us;
}

void sim_client_read_done(struct sim_world *w, struct sim_slot *s,
                          const struct raft_read_done *done)
{
    struct sim_client *c = &w->client;
    for (uint32_t i = 0; i < c->read_count; i++) {
        struct sim_read read = c->reads[i];
        if (read.token != done->token || !asked_here(&read, s))
            continue;
        c->reads[i] = c->reads[--c->read_count];
        if (!done->ok)
            return;
        c->reads_done++;
        if (done->index < read.floor && sim_client_in_doubt(w, read.asked_at_us))
            c->reads_stale++;
        else if (done->index < read.floor)
            sim_world_fail(w,
                           "10: read %" PRIu64 " got index %" PRIu64 ", but %" PRIu64
                           " was committed before it was asked",
                           read.token, done->index, read.floor);
        if (done->index > w->history.commit)
            sim_world_fail(w, "10: read %" PRIu64 " got index %" PRIu64 ", which is not committed",
                           read.token, done->index);
        return;
    }
    sim_world_fail(w, "10: read %" PRIu64 " was answered, but nobody waits for it", done->token);
}

/* Without a message, if the node has a lease. */
static void read_now(struct sim_world *w, struct sim_slot *s)
{
    uint64_t index = 0;
    bool leased = raft_driver_read_now(sim_slot_enter(w, s), &index);
    if (leased && index < w->history.commit && !sim_client_in_doubt(w, w->now_us))
        sim_world_fail(w,
                       "10: node %" PRIu64 " reads at %" PRIu64 " by its lease, but %" PRIu64
                       " is committed",
                       s->node.id, index, w->history.commit);
    sim_slot_leave(w, s);
}

void sim_client_lost(struct sim_world *w, struct sim_slot *s)
{
    struct sim_client *c = &w->client;
    for (uint32_t i = 0; i < c->read_count;)
        if (asked_here(&c->reads[i], s))
            c->reads[i] = c->reads[--c->read_count];
        else
            i++;
}

/* ---- What they do ---- */

void sim_client_act(struct sim_world *w)
{
    if (w->settling && !w->busy)
        return;
    bool hot = w->now_us < w->hot_until_us;
    uint64_t delay_us =
        sim_between(&w->rng, 1, (hot ? w->swarm.client_us / 8 : 2 * w->swarm.client_us));
    sim_world_schedule(w, delay_us, (struct sim_event){.kind = SIM_CLIENT});
    struct sim_slot *s = &w->slots[sim_below(&w->rng, w->swarm.slots)];
    struct sim_slot *leader = sim_some_leader(w);
    if (leader && sim_chance(&w->rng, w->swarm.leader_per_mille))
        s = leader; /* or one that was: forwarding may end at either */
    if (!s->node.up || s->paused_until_us > w->now_us)
        return;
    uint32_t reads = sim_chance(&w->rng, 20) ? 100 : 1;
    if (!sim_chance(&w->rng, w->swarm.read_per_mille) && w->now_us >= w->reads_until_us) {
        sim_client_propose(w, s, (uint32_t)sim_between(&w->rng, 1, w->swarm.batch));
        return;
    }
    read_now(w, s);
    while (reads-- && !w->failed)
        sim_client_read(w, s);
}
