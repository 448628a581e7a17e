/* SPDX-License-Identifier: MIT */
#include "node/status/watches/clock_watch.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "node/node_state.h"
#include "node/status/status_state.h"

enum { NOTE_ASK_TIME = 48, NOTE_TIME }; /* apart from those of lock_lease_expiry.c and survey.c */

enum {
    NOTE_BYTES = 17,
    EVERY_US = 5 * 1000 * 1000,
    RETRY_US = 1000 * 1000, /* a member cannot answer until it has dialled this node */
    SLOWEST_ANSWER_US = CLOCK_SKEW_LIMIT_MS * 1000 / 2,
};

/* watch->count: there is none. */
static uint32_t find_sample(const struct clock_watch *watch, raft_id member)
{
    uint32_t i = 0;
    while (i < watch->count && watch->samples[i].member != member)
        i++;
    return i;
}

static struct member_clock measured(const struct clock_watch *watch,
                                    const struct raft_driver_member_status *m)
{
    uint32_t i = find_sample(watch, m->member.id);
    return m->up && i < watch->count ? watch->samples[i].clock : (struct member_clock){0};
}

void clock_watch_skew(const struct node *n, const struct raft_driver_status *raft,
                      struct clock_skew *out)
{
    for (uint32_t i = 0; i < raft->member_count; i++)
        out->members[i] = raft->members[i].member.id == n->dir.identity.id
                              ? (struct member_clock){.known = true}
                              : measured(&n->status->clocks, &raft->members[i]);
    clock_skew_judge(out, raft->member_count);
}

void clock_watch_peer_changed(struct clock_watch *watch, raft_id peer)
{
    uint32_t i = find_sample(watch, peer);
    if (i < watch->count)
        watch->samples[i].clock = (struct member_clock){0};
    watch->ask_at_us = 0;
}

static void send_note(struct node *n, raft_id to, uint8_t kind, uint64_t asked_us)
{
    uint8_t note[NOTE_BYTES];
    struct bytes_writer w = bytes_writer(note, sizeof(note));
    bytes_put_u8(&w, kind);
    bytes_put_u64(&w, asked_us);
    if (kind == NOTE_TIME)
        bytes_put_u64(&w, clock_real_ns());
    raft_net_note(raft_driver_net(n->driver), to, note, bytes_written(&w));
}

void clock_watch_take_note(struct node *n, raft_id from, const uint8_t *data, size_t bytes)
{
    struct clock_watch *watch = &n->status->clocks;
    struct bytes_reader r = bytes_reader(data, bytes);
    uint8_t kind = bytes_get_u8(&r);
    uint64_t asked_us = bytes_get_u64(&r);
    if (!r.bad && kind == NOTE_ASK_TIME)
        send_note(n, from, NOTE_TIME, asked_us);
    int64_t their_us = (int64_t)(bytes_get_u64(&r) / 1000);
    if (r.bad || kind != NOTE_TIME)
        return;
    /* In this order, a pause between the two readings counts as part of the trip. */
    int64_t own_us = (int64_t)(clock_real_ns() / 1000);
    uint64_t trip_us = clock_boot_us() - asked_us;
    uint32_t i = find_sample(watch, from);
    if (i < watch->count && trip_us <= SLOWEST_ANSWER_US)
        watch->samples[i].clock = (struct member_clock){
            .known = true, .offset_ms = (their_us + (int64_t)trip_us / 2 - own_us) / 1000};
}

static void log_wrong_clock(struct node *n, const struct raft_driver_status *raft)
{
    char line[HEALTH_BYTES];
    struct clock_skew skew;
    struct text t = {.out = line, .bytes = sizeof(line)};
    clock_watch_skew(n, raft, &skew);
    if (health_add_wrong_clock(&t, raft, &skew) && report_is_due(&n->status->clocks.reported_us))
        report_warn("%s", line);
}

uint64_t clock_watch_pump(struct node *n, uint64_t now_us)
{
    struct clock_watch *watch = &n->status->clocks;
    if (now_us < watch->ask_at_us)
        return watch->ask_at_us;
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    struct clock_watch next = {.ask_at_us = now_us + EVERY_US};
    log_wrong_clock(n, raft);
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        if (m->member.id == n->dir.identity.id || !m->up)
            continue;
        struct member_clock clock = measured(watch, m);
        next.samples[next.count++] = (struct clock_sample){m->member.id, clock};
        if (!clock.known)
            next.ask_at_us = now_us + RETRY_US;
        send_note(n, m->member.id, NOTE_ASK_TIME, clock_boot_us());
    }
    memory_free(raft);
    next.reported_us = watch->reported_us;
    *watch = next;
    return watch->ask_at_us;
}
