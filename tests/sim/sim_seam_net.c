/* SPDX-License-Identifier: MIT */
/*
 * sim_seam_net.c - raft/net/net.h for the driver of a simulated node: whatever it sends is a packet
 * for the world at once, which is the earliest that the real net could send it.
 */
#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "sim_node.h"

static struct sim_node *node_of(const struct raft_net *net)
{
    assert(net == &sim_running->net_seam);
    return sim_running;
}

int raft_net_init(struct raft_net **out, uv_loop_t *loop, const struct raft_net_identity *identity,
                  const struct raft_net_callbacks *callbacks, char why[RAFT_NET_WHY_BYTES])
{
    (void)loop, (void)identity, (void)why;
    *out = &sim_running->net_seam;
    **out = (struct raft_net){.callbacks = *callbacks};
    return 0;
}

void raft_net_close(struct raft_net *net, void (*on_closed)(void *ctx), void *ctx)
{
    (void)net;
    on_closed(ctx);
}

/* ---- Peers ---- */

void raft_net_set_level(struct raft_net *net, uint32_t level)
{
    net->level = level;
}

void raft_net_set_members(struct raft_net *net, const struct raft_config *config, uint64_t index)
{
    struct sim_node *n = node_of(net);
    net->members = *config;
    net->config_index = index;
    if (n->hooks->members_set)
        n->hooks->members_set(n->hooks->ctx, n);
}

/* Removed nodes stay connected: the core has to bear with them. */
void raft_net_expel_removed(struct raft_net *net)
{
    (void)net;
}

int64_t raft_net_allowed_level(const struct raft_net *net, raft_id peer)
{
    return raft_net_peer_level(net, peer);
}

int64_t raft_net_peer_level(const struct raft_net *net, raft_id peer)
{
    (void)peer;
    return node_of(net)->peer_level;
}

const struct raft_net_run *raft_net_peer_run(const struct raft_net *net, raft_id peer)
{
    (void)net, (void)peer;
    return NULL;
}

const char *raft_net_reached_at(const struct raft_net *net, raft_id peer)
{
    struct sim_node *n = node_of(net);
    return n->hooks->reached_at ? n->hooks->reached_at(n->hooks->ctx, n, peer) : NULL;
}

bool raft_net_is_up(const struct raft_net *net, raft_id peer)
{
    return !node_of(net)->hooks->reached_at || raft_net_reached_at(net, peer);
}

bool raft_net_is_receiving(const struct raft_net *net, raft_id peer)
{
    struct sim_node *n = node_of(net);
    return n->hooks->is_receiving && n->hooks->is_receiving(n->hooks->ctx, n, peer);
}

/* Reports are advisory, and not simulated. */
const struct details *raft_net_details(const struct raft_net *net, raft_id id)
{
    (void)net, (void)id;
    return NULL;
}

void raft_net_report_now(struct raft_net *net)
{
    (void)net;
}

uint64_t raft_net_bad_inputs(const struct raft_net *net)
{
    (void)net;
    return 0;
}

uint64_t raft_net_refusals(const struct raft_net *net)
{
    (void)net;
    return 0;
}

/* ---- Sending ---- */

static uint32_t entry_count(const struct raft_msg *msg)
{
    return msg->kind == RAFT_MSG_APPEND ? msg->append.count : 0;
}

static struct sim_packet *packet_new(const struct sim_packet *head, uint32_t entries)
{
    struct sim_packet *p = memory_alloc(sizeof(*p) + entries * sizeof(p->entries[0]));
    *p = *head;
    return p;
}

struct sim_packet *sim_packet_copy(const struct sim_packet *packet)
{
    uint32_t count = entry_count(&packet->msg);
    struct sim_packet *copy = packet_new(packet, count);
    memcpy(copy->entries, packet->entries, count * sizeof(copy->entries[0]));
    return copy;
}

bool raft_net_send(struct raft_net *net, const struct raft_msg *msg,
                   const struct raft_entry *entries)
{
    struct sim_node *n = node_of(net);
    uint32_t count = entry_count(msg);
    struct sim_packet *p = packet_new(&(struct sim_packet){.msg = *msg}, count);
    for (uint32_t i = 0; i < count; i++) {
        assert(entries[i].index == msg->append.prev_index + 1 + i);
        p->entries[i] = sim_entry_of(n, &entries[i]);
    }
    n->hooks->sent(n->hooks->ctx, n, p);
    return true;
}

bool raft_net_forward(struct raft_net *net, raft_id to, uint64_t seq, struct buf *const *payloads,
                      uint32_t count)
{
    struct sim_node *n = node_of(net);
    const struct sim_packet head = {.kind = SIM_FORWARD,
                                    .msg = {.from = n->id, .to = to},
                                    .forward = {.seq = seq, .count = count}};
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += payloads[i]->bytes;
    if (bytes > RAFT_MAX_APPEND_BYTES || !raft_net_is_up(net, to))
        return false;
    struct sim_packet *p = packet_new(&head, count);
    for (uint32_t i = 0; i < count; i++)
        p->entries[i] = sim_entry_of(
            n, &(struct raft_entry){.kind = RAFT_ENTRY_COMMAND, .payload = payloads[i]});
    n->hooks->sent(n->hooks->ctx, n, p);
    return true;
}

void raft_net_forward_reply(struct raft_net *net, raft_id to, uint64_t seq, uint32_t count,
                            enum raft_net_forward_status status)
{
    struct sim_node *n = node_of(net);
    const struct sim_packet head = {.kind = SIM_FORWARD_REPLY,
                                    .msg = {.from = n->id, .to = to},
                                    .forward = {seq, count, status}};
    n->hooks->sent(n->hooks->ctx, n, packet_new(&head, 0));
}

void raft_net_flush(struct raft_net *net)
{
    (void)net;
}

/* A change that a follower asks for is lost, as it may be: worlds ask the leader. */
bool raft_net_change(struct raft_net *net, raft_id to, const struct raft_net_change *change)
{
    (void)change;
    return raft_net_is_up(net, to);
}

void raft_net_change_reply(struct raft_net *net, raft_id to, uint64_t seq,
                           enum raft_refusal refusal)
{
    (void)net, (void)to, (void)seq, (void)refusal;
}

/* ---- Receiving ---- */

static void deliver_message(const struct raft_net_callbacks *to, const struct sim_packet *packet)
{
    struct raft_entry_meta metas[RAFT_MAX_APPEND_ENTRIES];
    struct buf *payloads[RAFT_MAX_APPEND_ENTRIES];
    struct raft_msg msg = packet->msg;
    for (uint32_t i = 0; i < entry_count(&msg); i++) {
        const struct sim_entry *e = &packet->entries[i];
        payloads[i] = sim_payload_new(e);
        metas[i] = (struct raft_entry_meta){.term = e->term,
                                            .bytes = e->bytes,
                                            .kind = e->kind,
                                            .config = e->config ? e->config->data : NULL};
    }
    if (msg.kind == RAFT_MSG_APPEND)
        msg.append.entries = metas;
    to->on_message(to->ctx, &msg, payloads);
}

static void deliver_forward(const struct raft_net_callbacks *to, const struct sim_packet *packet)
{
    struct buf *payloads[RAFT_MAX_PROPOSE];
    for (uint32_t i = 0; i < packet->forward.count; i++)
        payloads[i] = sim_payload_new(&packet->entries[i]);
    to->on_forward(to->ctx, packet->msg.from, packet->forward.seq, payloads, packet->forward.count);
}

void sim_node_deliver(struct sim_node *n, const struct sim_packet *packet)
{
    const struct raft_net_callbacks *to = &n->net_seam.callbacks;
    switch (packet->kind) {
    case SIM_MESSAGE:
        deliver_message(to, packet);
        break;
    case SIM_FORWARD:
        deliver_forward(to, packet);
        break;
    case SIM_FORWARD_REPLY:
        to->on_forward_reply(to->ctx, packet->msg.from, packet->forward.seq, packet->forward.count,
                             packet->forward.status);
        break;
    }
}
