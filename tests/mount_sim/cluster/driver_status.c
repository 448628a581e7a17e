/* SPDX-License-Identifier: MIT */
/* driver_status.c - what a node asks its driver and its net, without changing the log. */
#include <string.h>

#include "base/memory.h"
#include "cluster/driver.h"
#include "cluster/link.h"
#include "cluster/log.h"
#include "cluster/quorum.h"
#include "machine/clock.h"
#include "machine/random.h"
#include "node/status/status_facts.h"

enum { LEASE_PERIOD_US = 16 * MS, FREE_BYTES = 1 << 30, LITTLE_FREE_BYTES = 60 << 20 };

/* A node has a read lease in one of so many periods; 0: in none. */
static unsigned leased_one_in;

void drivers_choose_leases(void)
{
    leased_one_in = RANDOM_ONE_OF("read leases", 0, 0, 1, 1, 2);
}

static bool hear_each_other(int a, int b)
{
    return quorum_silent_since_us(a, b) == NEVER && quorum_silent_since_us(b, a) == NEVER;
}

static bool is_in_touch(const struct raft_driver *d)
{
    const int node = d->host->node, leader = quorum_leader();
    return leader >= 0 && d->leader == id_of_node(leader) && d->term == quorum_term() &&
           quorum_answers(leader) && hear_each_other(node, leader);
}

/* Raft commits nothing beyond a lease's index, so the last one is what a lease would say. */
bool raft_driver_read_now(struct raft_driver *d, uint64_t *index)
{
    const uint64_t period = clock_us / LEASE_PERIOD_US + (uint64_t)d->host->node;
    *index = log_last_index();
    return leased_one_in && period % leased_one_in == 0 && is_in_touch(d);
}

raft_id raft_driver_leader(const struct raft_driver *d)
{
    return d->leader;
}

uint64_t raft_driver_quorum_silence_us(const struct raft_driver *d)
{
    return quorum_silence_us(d->host->node);
}

uint64_t raft_driver_settled_last_index(const struct raft_driver *d)
{
    const bool is_settled = raft_driver_leads(d) && d->commit_index > 0 &&
                            log_entry(d->commit_index)->raft.term == d->term;
    return is_settled ? d->last_index : 0;
}

uint64_t raft_driver_leader_applied_index(struct raft_driver *d)
{
    const int leader = node_of_id(d->leader);
    if (leader < 0)
        return UINT64_MAX;
    if (hosts[leader].driver && quorum_silent_since_us(d->host->node, leader) == NEVER)
        d->reported_index = hosts[leader].driver->applied_index;
    return d->reported_index;
}

struct raft_driver_progress raft_driver_progress(const struct raft_driver *d)
{
    return (struct raft_driver_progress){.commit_index = d->commit_index,
                                         .unapplied = d->applied_index < d->commit_index};
}

struct raft_driver_status *raft_driver_status(struct raft_driver *d)
{
    /* Most of it is room for further members, which is never read. */
    struct raft_driver_status *status = memory_alloc(sizeof(*status));
    memset(status, 0, offsetof(struct raft_driver_status, members[NODES]));
    status->role = raft_driver_leads(d) ? RAFT_LEADER : RAFT_FOLLOWER;
    status->voter = true;
    status->quorum = d->leader != 0;
    status->term = d->term;
    status->leader = d->leader;
    status->commit_index = d->commit_index;
    status->last_index = d->last_index;
    status->member_count = NODES;
    for (int i = 0; i < NODES; i++) {
        struct raft_driver_member_status *m = &status->members[i];
        const uint64_t since_us = quorum_silent_since_us(d->host->node, i);
        m->member.id = id_of_node(i);
        m->member.voter = true;
        memcpy(m->member.name, hosts[i].options.name, sizeof(m->member.name));
        m->up = since_us == NEVER;
        m->contact_ms = m->up ? 0 : (int64_t)((clock_us - since_us) / MS);
    }
    return status;
}

uint64_t status_facts_free_bytes(void *ctx)
{
    (void)ctx;
    return full_disks ? 0 : host_current()->is_disk_nearly_full ? LITTLE_FREE_BYTES : FREE_BYTES;
}

/* ---- raft/net/net.h: the driver is its own net ---- */

struct raft_net *raft_driver_net(const struct raft_driver *d)
{
    return (struct raft_net *)d;
}

bool raft_net_note(struct raft_net *net, raft_id to, const void *data, size_t bytes)
{
    const struct raft_driver *d = (struct raft_driver *)net;
    if (!to || !driver_runs(&hosts[node_of_id(to)]))
        return false;
    struct buf **payloads = memory_alloc(sizeof(struct buf *));
    payloads[0] = buf_copy(data, (uint32_t)bytes);
    link_send(d->host->node, node_of_id(to),
              (struct message){.kind = MESSAGE_NOTE, .count = 1, .payloads = payloads});
    return true;
}

void raft_net_disclaim(struct raft_net *net, uint64_t index)
{
    const int node = ((struct raft_driver *)net)->host->node;
    for (int peer = 0; peer < NODES; peer++)
        if (peer != node)
            link_send(node, peer, (struct message){.kind = MESSAGE_DISCLAIM, .index = index});
}

const struct details *raft_net_details(const struct raft_net *net, raft_id id)
{
    return &((const struct raft_driver *)net)->peers[node_of_id(id)];
}
