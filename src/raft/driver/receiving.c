/* SPDX-License-Identifier: MIT */
/* receiving.c - the net's callbacks: Raft messages go to the core, everything else to the node. */
#include "base/clock.h"
#include "raft/driver/driver_state.h"
#include "raft/driver/member_details.h"

/* False before the core has started, and after it has stopped. */
static bool runs(const struct raft_driver *d)
{
    return d->core && !d->closing;
}

struct member_heard *raft_driver_heard(struct raft_driver *d, raft_id peer)
{
    for (uint32_t i = 0; i < RAFT_MAX_MEMBERS; i++)
        if (d->heard[i].id == peer)
            return &d->heard[i];
    return NULL;
}

/* Until the next report, the followers would go on saying that the member is down. */
static void report_return(struct raft_driver *d, raft_id member)
{
    const struct member_heard *heard = raft_driver_heard(d, member);
    if (heard && heard->unlisted && heard->down_us == 0 && raft_driver_leads(d))
        raft_driver_report_now(d);
}

static void on_message(void *ctx, const struct raft_msg *msg, struct buf **payloads)
{
    struct raft_driver *d = ctx;
    if (runs(d)) {
        struct member_heard *heard = raft_driver_heard(d, msg->from);
        if (heard) {
            heard->at_us = clock_boot_us();
            heard->asked_us = 0;
        }
        if (heard && msg->kind == RAFT_MSG_PREVOTE_REPLY)
            heard->refused_us = msg->vote_reply.granted ? 0 : heard->at_us;
        if (msg->kind == RAFT_MSG_HEARTBEAT && msg->heartbeat.round)
            raft_driver_tell_stalls(d);
        raft_driver_step_with(
            d, &(struct raft_event){.kind = RAFT_MESSAGE, .message = msg},
            (struct payload_source){.payloads = payloads, .metas = msg->append.entries});
    }
    if (runs(d) && msg->kind == RAFT_MSG_HEARTBEAT_REPLY)
        report_return(d, msg->from);
    /* Before the next append: one turn of the loop may bring more than the store's reserve. */
    if (runs(d) && msg->kind == RAFT_MSG_APPEND)
        raft_driver_tell_disk(d);
    for (uint32_t i = 0; msg->kind == RAFT_MSG_APPEND && i < msg->append.count; i++)
        buf_unref(payloads[i]);
}

static void on_forward(void *ctx, raft_id from, uint64_t seq, struct buf **payloads, uint32_t count)
{
    struct raft_driver *d = ctx;
    enum raft_driver_sent sent = RAFT_SENT_NOWHERE;
    if (runs(d) && raft_role(d->core) == RAFT_LEADER)
        sent = raft_driver_append(d, payloads, count);
    if (sent != RAFT_SENT_APPENDED)
        raft_net_forward_reply(d->net, from, seq, count,
                               sent == RAFT_SENT_FULL ? RAFT_FORWARD_FULL : RAFT_FORWARD_REFUSED);
    for (uint32_t i = 0; i < count; i++)
        buf_unref(payloads[i]);
}

static void on_forward_reply(void *ctx, raft_id from, uint64_t seq, uint32_t count,
                             enum raft_net_forward_status status)
{
    (void)from;
    struct raft_driver *d = ctx;
    if (!d->closing)
        d->callbacks.forward_done(d->callbacks.ctx, seq, count, status);
}

static void set_up(struct raft_driver *d, raft_id peer, bool up)
{
    struct member_heard *heard = raft_driver_heard(d, peer);
    if (heard && (up || heard->down_us == 0))
        heard->down_us = up ? 0 : clock_boot_us();
    if (heard && up) {
        heard->up_us = clock_boot_us();
        heard->lost_data = false;
        heard->asked_us = 0;
    }
}

static void on_peer_up(void *ctx, raft_id peer)
{
    struct raft_driver *d = ctx;
    if (!runs(d))
        return;
    set_up(d, peer, true);
    d->callbacks.peer_changed(d->callbacks.ctx, peer);
}

/* A member that is killed while it installs a snapshot cannot report that it keeps failing. */
static void count_failed_run(struct raft_driver *d, raft_id peer)
{
    struct member_heard *heard = raft_driver_heard(d, peer);
    struct raft_peer_status status = raft_peer_status(d->core, peer, clock_boot_us());
    const struct raft_net_run *run = raft_net_peer_run(d->net, peer);
    if (!heard || !status.snapshot || !run || run->boot_id == heard->failed_boot_id)
        return;
    heard->failed_runs++;
    heard->failed_boot_id = run->boot_id;
}

/* May be called during a send, so it must do nothing else. */
static void on_peer_down(void *ctx, raft_id peer)
{
    struct raft_driver *d = ctx;
    if (!runs(d))
        return;
    set_up(d, peer, false);
    count_failed_run(d, peer);
    raft_driver_note_broken(d, peer);
}

static void on_peer_lost(void *ctx, raft_id peer)
{
    struct raft_driver *d = ctx;
    if (!runs(d))
        return;
    d->callbacks.peer_changed(d->callbacks.ctx, peer);
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_PEER_LOST, .lost = {peer}});
}

static void on_change_reply(void *ctx, uint64_t seq, enum raft_refusal refusal)
{
    struct raft_driver *d = ctx;
    if (seq == RAFT_DRIVER_STOP_SEQ)
        d->may_stop = d->may_stop || refusal == RAFT_ACCEPTED;
    else if (!d->closing)
        d->callbacks.change_done(d->callbacks.ctx, seq, refusal);
}

static void on_snapshot_ask(void *ctx, raft_id from, const struct raft_net_snapshot_ask *ask)
{
    struct raft_driver *d = ctx;
    if (runs(d))
        d->callbacks.snapshot_ask(d->callbacks.ctx, from, ask);
}

static void on_snapshot_piece(void *ctx, raft_id from, const struct raft_net_snapshot_piece *piece,
                              struct buf *data)
{
    struct raft_driver *d = ctx;
    if (!runs(d)) {
        buf_unref(data);
        return;
    }
    d->callbacks.snapshot_piece(d->callbacks.ctx, from, piece, data);
}

static void note_report(struct raft_driver *d, raft_id from, const struct raft_net_report *report)
{
    struct member_heard *heard = raft_driver_heard(d, from);
    if (!heard)
        return;
    /* A member that restarts keeps its scrub's result, but forgets which round that answered. */
    uint64_t answered =
        report->scrub_result == heard->report.scrub_result ? heard->report.scrub_answered : 0;
    if (report->index > heard->report.index)
        heard->failed_runs = 0;
    heard->report = *report;
    if (answered > report->scrub_answered)
        heard->report.scrub_answered = answered;
    heard->report_us = clock_boot_us();
}

static void report(void *ctx, struct raft_net_report *report)
{
    struct raft_driver *d = ctx;
    if (!runs(d))
        return;
    d->callbacks.report(d->callbacks.ctx, report);
    note_report(d, d->identity.id, report);
}

static void on_report(void *ctx, raft_id from, const struct raft_net_report *report)
{
    struct raft_driver *d = ctx;
    if (!runs(d))
        return;
    note_report(d, from, report);
    d->callbacks.peer_report(d->callbacks.ctx, from, report);
}

static void on_note(void *ctx, raft_id from, const uint8_t *data, size_t bytes)
{
    struct raft_driver *d = ctx;
    if (runs(d) && d->callbacks.note)
        d->callbacks.note(d->callbacks.ctx, from, data, bytes);
}

void raft_driver_report_soon(struct raft_driver *d)
{
    if (runs(d))
        raft_net_report_soon(d->net);
}

void raft_driver_report_now(struct raft_driver *d)
{
    if (runs(d))
        raft_net_report_now(d->net);
}

static uint64_t known_boot_id(void *ctx, raft_id peer)
{
    struct raft_driver *d = ctx;
    return d->callbacks.known_boot_id(d->callbacks.ctx, peer);
}

/* The core is silent after this step, so it is reported once. */
bool raft_driver_on_known_boot_id(void *ctx, uint64_t boot_id)
{
    struct raft_driver *d = ctx;
    if (!d->core && boot_id > d->known_boot_id)
        d->known_boot_id = boot_id; /* checked again once the core runs */
    if (!runs(d) || d->callbacks.is_known_boot_id(d->callbacks.ctx, boot_id))
        return true;
    raft_driver_step(d, &(struct raft_event){.kind = RAFT_FORGOTTEN});
    return false;
}

static void on_duplicate(void *ctx, const char *why)
{
    struct raft_driver *d = ctx;
    if (!d->closing)
        d->callbacks.duplicate(d->callbacks.ctx, why);
}

static void on_removed(void *ctx, const char *by_name)
{
    struct raft_driver *d = ctx;
    if (!d->closing)
        d->callbacks.removed(d->callbacks.ctx, by_name);
}

static void on_dropped(void *ctx)
{
    struct raft_driver *d = ctx;
    if (!d->closing)
        d->callbacks.dropped(d->callbacks.ctx);
}

static bool on_invite(void *ctx, const struct raft_net_invitation *invitation,
                      struct raft_net_join *self, char why[RAFT_NET_WHY_BYTES])
{
    struct raft_driver *d = ctx;
    return d->callbacks.invite(d->callbacks.ctx, invitation, self, why);
}

static enum raft_net_claim on_claim(void *ctx, uint64_t cluster, raft_id from,
                                    const char *from_name, const char *from_address,
                                    raft_id expected_id)
{
    struct raft_driver *d = ctx;
    return d->callbacks.claim(d->callbacks.ctx, cluster, from, from_name, from_address,
                              expected_id);
}

struct raft_net_callbacks raft_driver_net_callbacks(struct raft_driver *d)
{
    return (struct raft_net_callbacks){.ctx = d,
                                       .on_message = on_message,
                                       .on_forward = on_forward,
                                       .on_forward_reply = on_forward_reply,
                                       .on_change = raft_driver_on_change,
                                       .on_change_reply = on_change_reply,
                                       .on_snapshot_ask = on_snapshot_ask,
                                       .on_snapshot_piece = on_snapshot_piece,
                                       .report = report,
                                       .on_report = on_report,
                                       .on_note = on_note,
                                       .fill_details = raft_driver_fill_details,
                                       .is_removed = raft_driver_is_removed,
                                       .known_boot_id = known_boot_id,
                                       .on_known_boot_id = raft_driver_on_known_boot_id,
                                       .on_duplicate = on_duplicate,
                                       .on_removed = on_removed,
                                       .is_dropped = raft_driver_is_dropped,
                                       .on_dropped = on_dropped,
                                       .on_join = raft_driver_on_join,
                                       .on_invite = on_invite,
                                       .on_claim = on_claim,
                                       .on_peer_up = on_peer_up,
                                       .on_peer_down = on_peer_down,
                                       .on_peer_lost = on_peer_lost};
}
