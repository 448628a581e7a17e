/* SPDX-License-Identifier: MIT */
#include "cluster/driver.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/number.h"
#include "cluster/event.h"
#include "cluster/link.h"
#include "cluster/log.h"
#include "cluster/quorum.h"
#include "cluster/trouble.h"
#include "machine/clock.h"
#include "machine/random.h"
#include "node/node_state.h"

enum { MOST_HANDED = 8 }; /* in one call of callbacks.apply */

unsigned full_disks;

static int self(const struct raft_driver *d)
{
    return d->host->node;
}

static void send_to(const struct raft_driver *d, int to, struct message message)
{
    link_send(self(d), to, message);
}

/* It may only believe so. */
bool raft_driver_leads(const struct raft_driver *d)
{
    return d->leader == id_of_node(self(d));
}

static bool really_leads(const struct raft_driver *d)
{
    return raft_driver_leads(d) && quorum_leader() == self(d) && quorum_term() == d->term;
}

/* ---- Its log ---- */

static void learn_commit(struct raft_driver *d, uint64_t index)
{
    if (driver_needs_snapshot(d->host))
        return;
    raise_to(&d->commit_index, index);
    raise_to(&d->last_index, index);
    while (d->appended_index < index)
        d->callbacks.appended(d->callbacks.ctx, 0, &log_entry(++d->appended_index)->raft, 1);
}

static void announce_commit(struct raft_driver *d)
{
    learn_commit(d, log_last_index());
    for (int peer = 0; peer < NODES; peer++)
        if (peer != self(d))
            send_to(d, peer, (struct message){.kind = MESSAGE_COMMITTED, .index = d->commit_index});
}

bool raft_driver_runnable(const struct raft_driver *d)
{
    return d->handed_index < d->commit_index && !d->host->slow_disks &&
           !driver_needs_snapshot(d->host);
}

/* A fault that an event begins may hold up this very entry. */
static bool take_next(struct raft_driver *d, struct raft_entry *out)
{
    if (!raft_driver_runnable(d))
        return false;
    const struct log_entry *next = log_entry(d->handed_index + 1);
    if (next->node >= 0)
        event_raise(self(d), NULL, "applies", command_name(&next->command));
    if (!raft_driver_runnable(d))
        return false;
    *out = next->raft;
    if (out->payload)
        buf_ref(out->payload);
    d->handed_index++;
    return true;
}

void raft_driver_flush(struct raft_driver *d, bool awaited)
{
    (void)awaited;
    while (raft_driver_runnable(d)) {
        struct raft_entry batch[MOST_HANDED];
        const uint64_t most = 1 + random_below("batch", (uint64_t)self(d), MOST_HANDED);
        uint32_t count = 0;
        while (count < most && take_next(d, &batch[count]))
            count++;
        if (count)
            d->callbacks.apply(d->callbacks.ctx, batch, count);
    }
}

void raft_driver_applied(struct raft_driver *d, uint64_t index)
{
    d->applied_index = index;
}

/* ---- Commands ---- */

static enum raft_driver_sent append(struct raft_driver *d, struct buf *const *payloads,
                                    uint32_t count, int proposer, uint64_t proposed_us)
{
    void *ctx = d->callbacks.ctx;
    if (!raft_driver_leads(d))
        return RAFT_SENT_NOWHERE;
    for (uint32_t i = 0; full_disks && i < count; i++)
        if (!d->callbacks.frees_space(ctx, payloads[i]))
            return RAFT_SENT_FULL;
    for (uint32_t i = 0; i < count; i++) {
        d->callbacks.stamp(ctx, payloads[i]);
        d->appended_index = ++d->last_index;
        const struct raft_entry entry = {d->last_index, d->term, RAFT_ENTRY_COMMAND, payloads[i]};
        d->callbacks.appended(ctx, 0, &entry, 1);
        if (really_leads(d))
            quorum_append(buf_copy(payloads[i]->data, payloads[i]->bytes), proposer, proposed_us);
    }
    send_to(
        d, self(d),
        (struct message){.kind = MESSAGE_REPLICATED, .number = d->term, .index = d->last_index});
    return RAFT_SENT_APPENDED;
}

static void raise_proposal(const struct raft_driver *d, const struct buf *payload)
{
    struct command command;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (command_decode(&command, groups, payload->data, payload->bytes))
        event_raise(self(d), NULL, "proposes", command_name(&command));
}

static bool reaches_leader(const struct raft_driver *d)
{
    return d->leader && driver_runs(&hosts[node_of_id(d->leader)]);
}

enum raft_driver_sent raft_driver_propose(struct raft_driver *d, uint64_t seq,
                                          struct buf *const *payloads, uint32_t count)
{
    if (!reaches_leader(d))
        return RAFT_SENT_NOWHERE;
    for (uint32_t i = 0; i < count; i++)
        raise_proposal(d, payloads[i]);
    if (raft_driver_leads(d))
        return append(d, payloads, count, self(d), clock_us);
    struct buf **copies = memory_alloc(count * sizeof(struct buf *));
    for (uint32_t i = 0; i < count; i++)
        copies[i] = buf_copy(payloads[i]->data, payloads[i]->bytes);
    send_to(d, node_of_id(d->leader),
            (struct message){
                .kind = MESSAGE_FORWARD, .number = seq, .count = count, .payloads = copies});
    return RAFT_SENT_FORWARDED;
}

static void on_forward(struct raft_driver *d, const struct message *m)
{
    const enum raft_driver_sent sent = append(d, m->payloads, m->count, m->from, m->sent_us);
    if (sent != RAFT_SENT_APPENDED)
        send_to(d, m->from,
                (struct message){.kind = MESSAGE_REFUSED,
                                 .number = m->number,
                                 .count = m->count,
                                 .index = sent == RAFT_SENT_FULL ? RAFT_FORWARD_FULL
                                                                 : RAFT_FORWARD_REFUSED});
}

static void on_replicated(struct raft_driver *d, const struct message *m)
{
    if (!really_leads(d) || m->number != d->term)
        return;
    quorum_commit(m->index);
    announce_commit(d);
}

/* ---- Reads ---- */

static void confirm(struct raft_driver *d, int asker, uint64_t token)
{
    if (raft_driver_leads(d))
        send_to(
            d, self(d),
            (struct message){.kind = MESSAGE_CONFIRMED, .number = token, .index = (uint64_t)asker});
    else
        send_to(d, asker, (struct message){.kind = MESSAGE_INDEX, .number = token});
}

bool raft_driver_read(struct raft_driver *d, uint64_t token)
{
    if (!d->leader)
        return false;
    event_raise(self(d), NULL, "asks", "index");
    array_append(&d->reads, &token, sizeof(token));
    if (raft_driver_leads(d))
        confirm(d, self(d), token);
    else
        send_to(d, node_of_id(d->leader),
                (struct message){.kind = MESSAGE_ASK_INDEX, .number = token});
    return true;
}

/* An index of 0 refuses it. */
static void answer_read(struct raft_driver *d, uint64_t token, uint64_t index)
{
    uint64_t *tokens = (uint64_t *)d->reads.data;
    const size_t count = d->reads.bytes / sizeof(*tokens);
    for (size_t i = 0; i < count; i++) {
        if (tokens[i] != token)
            continue;
        tokens[i] = tokens[count - 1];
        d->reads.bytes -= sizeof(*tokens);
        d->callbacks.read_done(d->callbacks.ctx, token, index, index != 0);
        return;
    }
}

static void refuse_reads(struct raft_driver *d)
{
    while (d->reads.bytes)
        answer_read(d, *(uint64_t *)d->reads.data, 0);
}

static void on_confirmed(struct raft_driver *d, const struct message *m)
{
    const int asker = (int)m->index;
    const uint64_t index = really_leads(d) ? log_last_index() : 0;
    if (asker == self(d))
        answer_read(d, m->number, index);
    else
        send_to(d, asker,
                (struct message){.kind = MESSAGE_INDEX, .number = m->number, .index = index});
}

/* ---- Receiving ---- */

static void on_leader(struct raft_driver *d, raft_id leader, uint64_t term)
{
    const bool had_leader = d->leader != 0;
    d->leader = leader;
    d->term = term;
    d->last_index = d->appended_index = d->commit_index;
    if (really_leads(d))
        announce_commit(d);
    else if (leader && !raft_driver_leads(d))
        link_send(node_of_id(leader), self(d),
                  (struct message){.kind = MESSAGE_COMMITTED, .index = log_last_index()});
    quorum_review();
    refuse_reads(d);
    d->callbacks.changed(d->callbacks.ctx);
    if (had_leader && !leader)
        trouble_note_leader_lost(self(d));
    if (had_leader != (leader != 0))
        event_raise(self(d), NULL, leader ? "finds" : "loses", "leader");
}

static void on_peer_changed(struct raft_driver *d, int peer)
{
    if (really_leads(d))
        announce_commit(d);
    if (id_of_node(peer) == d->leader)
        refuse_reads(d);
    d->callbacks.peer_changed(d->callbacks.ctx, id_of_node(peer));
}

static void receive(struct raft_driver *d, const struct message *m)
{
    void *ctx = d->callbacks.ctx;
    switch (m->kind) {
    case MESSAGE_FORWARD:
        on_forward(d, m);
        break;
    case MESSAGE_REFUSED:
        d->callbacks.forward_done(ctx, m->number, m->count, (enum raft_net_forward_status)m->index);
        break;
    case MESSAGE_REPLICATED:
        on_replicated(d, m);
        break;
    case MESSAGE_COMMITTED:
        learn_commit(d, m->index);
        break;
    case MESSAGE_ASK_INDEX:
        confirm(d, m->from, m->number);
        break;
    case MESSAGE_CONFIRMED:
        on_confirmed(d, m);
        break;
    case MESSAGE_INDEX:
        answer_read(d, m->number, m->index);
        break;
    case MESSAGE_NOTE:
        d->callbacks.note(ctx, id_of_node(m->from), m->payloads[0]->data, m->payloads[0]->bytes);
        break;
    case MESSAGE_DISCLAIM:
        d->peers[m->from].disclaimed = m->index;
        break;
    case MESSAGE_ASK_SNAPSHOT:
    case MESSAGE_SNAPSHOT:
        catchup_receive(d, m);
        break;
    case MESSAGE_LEADER:
        on_leader(d, m->index, m->number);
        break;
    case MESSAGE_PEER_CHANGED:
        on_peer_changed(d, m->from);
        break;
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    struct raft_driver *d = poll->data;
    for (struct message *m; (m = link_receive(self(d)));) {
        receive(d, m);
        message_free(m);
    }
}

static uint64_t socket_due_us(struct description *socket)
{
    const struct raft_driver *d = (struct raft_driver *)socket;
    return raft_driver_runnable(d) ? clock_us : links_due_us(self(d));
}

static int poll_socket(struct description *socket)
{
    return socket_due_us(socket) <= clock_us ? POLLIN : 0;
}

static const struct description_type socket_type = {.poll = poll_socket, .due_us = socket_due_us};

void driver_wake(const struct host *host)
{
    if (host->driver)
        description_changed(&host->driver->socket);
}

/* ---- Beginning and end ---- */

int raft_driver_init(struct raft_driver **out, uv_loop_t *loop,
                     const struct raft_net_identity *identity,
                     const struct raft_driver_callbacks *callbacks, char why[RAFT_DRIVER_WHY_BYTES])
{
    (void)identity;
    (void)why;
    struct raft_driver *d = *out = memory_alloc(sizeof(*d));
    *d = (struct raft_driver){.socket = {.type = &socket_type, .flags = O_NONBLOCK},
                              .host = host_current(),
                              .node = callbacks->ctx,
                              .callbacks = *callbacks,
                              .poll.data = d};
    d->fd = descriptor_open(&d->socket, O_CLOEXEC);
    uv_poll_init(loop, &d->poll, d->fd);
    d->host->driver = d;
    return 0;
}

int raft_driver_start(struct raft_driver *d, struct raft_driver_start *start,
                      char why[RAFT_DRIVER_WHY_BYTES])
{
    (void)why;
    d->commit_index = d->last_index = d->appended_index = start->applied_index;
    d->handed_index = d->applied_index = start->applied_index;
    d->is_started = true;
    uv_poll_start(&d->poll, UV_READABLE, on_readable);
    links_note_change(self(d));
    quorum_review();
    return 0;
}

void driver_disconnect(struct host *host)
{
    if (!host->driver)
        return;
    host->driver = NULL;
    links_drop(host->node, false);
    links_note_change(host->node);
    quorum_note_gone(host->node);
}

bool raft_driver_hand_over(struct raft_driver *d)
{
    for (int i = 1; i < NODES && really_leads(d); i++)
        quorum_elect((self(d) + i) % NODES);
    return raft_driver_leads(d) && !really_leads(d);
}

static void on_poll_closed(uv_handle_t *poll)
{
    struct raft_driver *d = poll->data;
    close(d->fd);
    d->on_closed(d->closed_ctx);
    array_free(&d->reads);
    memory_free(d);
}

void raft_driver_close(struct raft_driver *d, void (*on_closed)(void *ctx), void *ctx)
{
    d->on_closed = on_closed;
    d->closed_ctx = ctx;
    driver_disconnect(d->host);
    uv_close((uv_handle_t *)&d->poll, on_poll_closed);
}
