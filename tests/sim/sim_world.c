/* SPDX-License-Identifier: MIT */
#include "sim_world.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "formats/level.h"
#include "sim_text.h"

/* ---- The heap of events ---- */

static bool sooner(const struct sim_event *a, const struct sim_event *b)
{
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static void heap_push(struct sim_heap *h, struct sim_event event)
{
    if (h->count == h->capacity) {
        h->capacity = h->capacity ? 2 * h->capacity : 256;
        h->events = memory_realloc(h->events, h->capacity * sizeof(h->events[0]));
    }
    event.order = h->orders++;
    uint32_t at = h->count++;
    for (; at > 0 && sooner(&event, &h->events[(at - 1) / 2]); at = (at - 1) / 2)
        h->events[at] = h->events[(at - 1) / 2];
    h->events[at] = event;
}

static struct sim_event heap_pop(struct sim_heap *h)
{
    struct sim_event top = h->events[0];
    struct sim_event moved = h->events[--h->count];
    uint32_t at = 0;
    for (;;) {
        uint32_t child = 2 * at + 1;
        if (child + 1 < h->count && sooner(&h->events[child + 1], &h->events[child]))
            child++;
        if (child >= h->count || !sooner(&h->events[child], &moved))
            break;
        h->events[at] = h->events[child];
        at = child;
    }
    if (h->count)
        h->events[at] = moved;
    return top;
}

static void heap_clear(struct sim_heap *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->events[i].kind == SIM_PACKET)
            memory_free(h->events[i].packet);
    h->count = 0;
    h->orders = 0;
}

void sim_world_schedule(struct sim_world *w, uint64_t delay_us, struct sim_event event)
{
    event.at_us = w->now_us + delay_us;
    heap_push(&w->heap, event);
}

/* ---- Failing, remembering ---- */

void sim_world_fail(struct sim_world *w, const char *format, ...)
{
    if (w->failed)
        return; /* the first is the cause */
    w->failed = true;
    va_list args;
    va_start(args, format);
    vsnprintf(w->failure, sizeof(w->failure), format, args);
    va_end(args);
    sim_trace_line(&w->trace, "FAILED: %s", w->failure);
}

static void remember(struct sim_world *w, uint64_t what)
{
    w->hash = sim_mix(w->hash ^ what) + 0x9e3779b97f4a7c15u;
}

/* ---- Slots ---- */

static raft_id slot_id(const struct sim_slot *s)
{
    return 10 * s->life + s->index + 1;
}

struct sim_slot *sim_world_find(struct sim_world *w, raft_id id)
{
    uint64_t index = id % 10;
    if (index == 0 || index > w->swarm.slots || w->slots[index - 1].node.id != id)
        return NULL;
    return &w->slots[index - 1];
}

bool sim_id_is_wiped(const struct sim_world *w, raft_id id)
{
    return w->slots[id % 10 - 1].node.id != id;
}

struct raft_member sim_world_member(const struct sim_slot *s)
{
    struct raft_member m = {.id = s->node.id};
    snprintf(m.name, sizeof(m.name), "node%u", s->index + 1);
    memcpy(m.address, s->address, sizeof(m.address));
    return m;
}

/* How long its clock has stood in the pause that is, or was the last. */
static uint64_t frozen_now_us(const struct sim_world *w, const struct sim_slot *s)
{
    uint64_t until_us = w->now_us < s->paused_until_us ? w->now_us : s->paused_until_us;
    return s->frozen_at_us ? until_us - s->frozen_at_us : 0;
}

uint64_t sim_slot_now(const struct sim_world *w, const struct sim_slot *s)
{
    uint64_t went_us = w->now_us - s->frozen_us - frozen_now_us(w, s);
    int64_t drift_us = (int64_t)went_us * s->drift_ppm / 1000000;
    return went_us + s->clock_us + (uint64_t)drift_us;
}

void sim_slot_wake(struct sim_world *w, struct sim_slot *s)
{
    s->frozen_us += frozen_now_us(w, s);
    s->frozen_at_us = 0;
    s->paused_until_us = 0;
}

struct sim_event sim_slot_event(const struct sim_slot *s, enum sim_event_kind kind)
{
    return (struct sim_event){.kind = kind, .slot = s->index, .life = s->life, .boot = s->boots};
}

void sim_slot_arm_timer(struct sim_world *w, struct sim_slot *s)
{
    uint64_t now_us = sim_slot_now(w, s), at_us = s->node.loop.timer_at_us;
    if (at_us == UINT64_MAX)
        return;
    uint64_t delay_us = at_us > now_us ? at_us - now_us : 0;
    delay_us = delay_us * 1000000 / (uint64_t)(1000000 + s->drift_ppm);
    delay_us += sim_below(&w->rng, 1000); /* timers fire late */
    if (w->now_us + delay_us >= s->timer_at_us)
        return;
    s->timer_at_us = w->now_us + delay_us;
    sim_world_schedule(w, delay_us, sim_slot_event(s, SIM_TIMER));
}

/* ---- What the nodes tell ---- */

static struct sim_slot *slot_of(struct sim_node *n)
{
    return (struct sim_slot *)(void *)((char *)n - offsetof(struct sim_slot, node));
}

static void on_stepping(void *ctx, struct sim_node *n, const struct raft_event *event)
{
    struct sim_world *w = ctx;
    struct sim_slot *s = slot_of(n);
    if (w->trace.mode) {
        char text[SIM_TEXT_BYTES];
        sim_event_text(text, event);
        sim_trace_line(&w->trace, "%12.6f node %-4" PRIu64 " %c t%-4" PRIu64 " %s",
                       (double)w->now_us / 1e6, n->id, sim_role_text(s->role), s->term, text);
    }
    s->process.stepped_us = event->now_us;
    if (event->kind == RAFT_START) {
        s->config_index = sim_log_config_index(&n->log, n->log.last);
        s->stored = n->synced ? s->applied : s->stored;
    } else if (event->kind == RAFT_DISK) {
        s->process.told_full = event->disk.full;
        s->process.told_packed = event->disk.full && !event->disk.takes;
    }
}

static void on_wrote(void *ctx, struct sim_node *n, const struct sim_write *write)
{
    struct sim_world *w = ctx;
    if (w->trace.mode) {
        char text[SIM_TEXT_BYTES];
        sim_write_text(text, write);
        sim_trace_line(&w->trace, "%28s%s", "", text);
    }
    remember(w, write->id);
    remember(w, write->first + write->count);
    sim_check_write(w, slot_of(n), write);
    if (n->step_kind == RAFT_PROPOSE)
        sim_client_appended(w, slot_of(n), write);
}

static void on_sent(void *ctx, struct sim_node *n, struct sim_packet *packet)
{
    struct sim_world *w = ctx;
    if (packet->kind != SIM_MESSAGE) {
        sim_trace_line(&w->trace, "%28s> %s %" PRIu64 "->%" PRIu64 " operations %" PRIu64 " +%u",
                       "", packet->kind == SIM_FORWARD ? "forward" : "refusal", n->id,
                       packet->msg.to, packet->forward.seq, packet->forward.count);
    } else if (w->trace.mode) {
        char text[SIM_TEXT_BYTES];
        sim_msg_text(text, &packet->msg);
        sim_trace_line(&w->trace, "%28s> %s", "", text);
    }
    remember(w, packet->msg.kind * 1000 + packet->msg.to);
    remember(w, packet->msg.term);
    sim_check_send(w, slot_of(n), packet);
    sim_net_send(w, slot_of(n), packet);
}

static void trace_step(struct sim_world *w, const struct sim_slot *s,
                       const struct raft_effects *out)
{
    const struct raft *core = s->node.core;
    if (raft_role(core) != s->role || raft_term(core) != s->term)
        sim_trace_line(&w->trace, "%28sis now %c t%" PRIu64 " leader %" PRIu64, "",
                       sim_role_text(raft_role(core)), raft_term(core), raft_leader(core));
    if (raft_commit_index(core) != s->commit)
        sim_trace_line(&w->trace, "%28scommit %" PRIu64, "", raft_commit_index(core));
    if (out->refusal)
        sim_trace_line(&w->trace, "%28srefused: %s", "", sim_refusal_text(out->refusal));
    for (uint32_t i = 0; i < out->read_count; i++)
        sim_trace_line(&w->trace, "%28sread %" PRIu64 " %s at %" PRIu64, "", out->reads[i].token,
                       out->reads[i].ok ? "done" : "failed", out->reads[i].index);
}

static void on_stepped(void *ctx, struct sim_node *n, const struct raft_effects *out)
{
    struct sim_world *w = ctx;
    struct sim_slot *s = slot_of(n);
    w->steps++;
    if (w->trace.mode)
        trace_step(w, s, out);
    remember(w, n->step_kind * 1000 + n->id);
    remember(w, w->now_us);
    remember(w, out->commit_index ^ out->wake_at_us << 20);
    sim_check_step(w, s, out);
    s->wake_at_us = out->wake_at_us;
}

static void on_reported(void *ctx, const char *line)
{
    sim_trace_line(&((struct sim_world *)ctx)->trace, "%28s\"%s\"", "", line);
}

static void on_members_set(void *ctx, struct sim_node *n)
{
    slot_of(n)->process.config_changed = true;
    sim_address_members_set(ctx, slot_of(n));
}

static const char *reached_at(void *ctx, struct sim_node *n, raft_id peer)
{
    return sim_address_reached_at(ctx, slot_of(n), peer);
}

static bool is_receiving(void *ctx, struct sim_node *n, raft_id peer)
{
    const struct sim_slot *from = sim_world_find(ctx, peer);
    return from && sim_net_is_carrying(ctx, from->index, slot_of(n)->index);
}

static void on_apply(void *ctx, struct sim_node *n, uint64_t index, const struct sim_entry *entry)
{
    sim_process_apply(ctx, slot_of(n), index, entry);
}

static bool frees_space(void *ctx, uint64_t payload)
{
    return ((struct sim_world *)ctx)->client.ops[payload - 1].frees_space;
}

static void on_read_done(void *ctx, struct sim_node *n, const struct raft_read_done *done)
{
    sim_client_read_done(ctx, slot_of(n), done);
}

static void on_forward_refused(void *ctx, uint64_t seq, uint32_t count)
{
    sim_client_refused(ctx, seq, count);
}

static void on_need_snapshot(void *ctx, struct sim_node *n, uint64_t index)
{
    sim_snapshot_needed(ctx, slot_of(n), index);
}

static void on_amnesia(void *ctx, struct sim_node *n, enum raft_amnesia whose, uint64_t index)
{
    sim_rollback_proven(ctx, slot_of(n), whose, index);
}

static void set_hooks(struct sim_world *w)
{
    w->hooks = (struct sim_hooks){.ctx = w,
                                  .stepping = on_stepping,
                                  .wrote = on_wrote,
                                  .sent = on_sent,
                                  .stepped = on_stepped,
                                  .reported = w->trace.mode ? on_reported : NULL,
                                  .members_set = on_members_set,
                                  .reached_at = reached_at,
                                  .is_receiving = is_receiving,
                                  .apply = on_apply,
                                  .frees_space = frees_space,
                                  .read_done = on_read_done,
                                  .forward_refused = on_forward_refused,
                                  .need_snapshot = on_need_snapshot,
                                  .amnesia = on_amnesia};
}

/* ---- Life and death ---- */

static void slot_start(struct sim_world *w, struct sim_slot *s)
{
    struct raft_options options = {.id = slot_id(s),
                                   .seed = sim_rng_next(&w->rng),
                                   .heartbeat_us = w->swarm.heartbeat_us,
                                   .election_us = w->swarm.election_us,
                                   .lease_us = w->swarm.lease_us,
                                   .renew_us = w->swarm.renew_us,
                                   .idle_us = w->swarm.idle_us,
                                   .swap_us = w->swarm.swap_us,
                                   .lease = w->swarm.lease_us &&
                                            !sim_chance(&w->rng, w->swarm.lease_off_per_mille),
                                   .term_run_capacity = 512,
                                   .entry_size_capacity = 4096};
    sim_node_init(&s->node, &options, &w->hooks, &w->configs);
    /* Old data is raised without knowing what the other members understand. */
    s->node.peer_level = w->swarm.level < LEVEL_OLDEST ? -1 : (int64_t)w->swarm.level;
    s->durable_term = 0;
    s->applied = 0;
    s->stored = 0;
    s->snapshot = 0;
    s->backup.taken = s->went_back = false;
    s->lost_term = s->lost_last = 0;
}

void sim_slot_boot(struct sim_world *w, struct sim_slot *s)
{
    if (s->node.up)
        return;
    /* The state machine syncs when it likes, so it remembers anything up to what it had applied. */
    const struct sim_disk *disk = &s->node.disk;
    uint64_t applied = sim_between(&w->rng, s->stored, s->applied);
    /* Or it is lost, and the snapshot that the log begins within brings it back. */
    bool store_lost = disk->log.base > 0 && s->snapshot == s->stored && sim_chance(&w->rng, 50);
    if (store_lost)
        applied = s->snapshot;
    s->process = (struct sim_process){.handed = applied, .config_changed = true};
    s->applied = applied;
    s->fetching = false;
    s->boots++;
    memset(s->links, 0, sizeof(s->links));
    s->timer_at_us = UINT64_MAX;
    sim_slot_wake(w, s);
    s->role = RAFT_FOLLOWER;
    s->term = disk->hard.term;
    s->commit = applied;
    sim_trace_line(&w->trace,
                   "%12.6f node %-4" PRIu64 "        boots: t%" PRIu64 " vote %" PRIu64
                   " base %" PRIu64 " last %" PRIu64 " applied %" PRIu64,
                   (double)w->now_us / 1e6, s->node.id, disk->hard.term, disk->hard.vote,
                   disk->log.base, disk->log.last, applied);
    struct sim_entry *prefix = sim_committed_prefix(w, applied);
    memcpy(s->node.address, s->address, sizeof(s->address));
    s->node.store_free_bytes = s->node.log_free_bytes = SIM_FREE_BYTES;
    sim_slot_enter(w, s);
    s->process.filled_us = s->node.now_us;
    sim_node_boot(&s->node, applied, prefix, store_lost);
    memory_free(prefix);
    sim_slot_leave(w, s);
    if (s->full)
        sim_process_fill(w, s, true);
}

void sim_slot_crash(struct sim_world *w, struct sim_slot *s)
{
    if (!s->node.up)
        return;
    bool survives = sim_chance(&w->rng, 500);
    sim_trace_line(&w->trace,
                   "%12.6f node %-4" PRIu64 "        CRASHES, its batch in flight (%u) %s",
                   (double)w->now_us / 1e6, s->node.id, s->node.disk.in_flight,
                   survives ? "survives" : "is lost");
    if (w->steps % 2)
        sim_disk_split(&s->node.disk);
    sim_node_crash(&s->node, survives);
    sim_check_disk(w, s);
    sim_client_lost(w, s);
    sim_net_died(w, s);
    s->boots++; /* voids the events of the dead process */
}

void sim_slot_wipe(struct sim_world *w, struct sim_slot *s)
{
    assert(s->life + 1 < SIM_MAX_LIVES);
    sim_slot_crash(w, s);
    sim_node_close(&s->node);
    s->life++;
    slot_start(w, s);
    sim_trace_line(&w->trace, "%12.6f node %-4" PRIu64 "        is what a WIPED machine became",
                   (double)w->now_us / 1e6, s->node.id);
    sim_slot_boot(w, s);
}

/* ---- Turns ---- */

static void packet_arrives(struct sim_world *w, struct sim_slot *s, const struct sim_packet *p)
{
    sim_slot_enter(w, s);
    sim_node_deliver(&s->node, p);
    sim_slot_leave(w, s);
}

static void timer_fires(struct sim_world *w, struct sim_slot *s)
{
    if (s->timer_at_us != w->now_us)
        return; /* an earlier one has taken its place */
    s->timer_at_us = UINT64_MAX;
    bool early = sim_chance(&w->rng, 20);
    uint64_t at_us = s->node.loop.timer_at_us;
    if (at_us == UINT64_MAX || (at_us > sim_slot_now(w, s) && !early)) {
        sim_slot_arm_timer(w, s);
        return;
    }
    sim_slot_enter(w, s);
    sim_node_fire_timer(&s->node);
    sim_slot_leave(w, s);
}

static void peer_is_lost(struct sim_world *w, struct sim_slot *s, raft_id peer)
{
    const struct raft_net_callbacks *net = &s->node.net_seam.callbacks;
    sim_slot_enter(w, s);
    net->on_peer_down(net->ctx, peer);
    net->on_peer_lost(net->ctx, peer);
    sim_slot_leave(w, s);
}

/* Whether the event is for the process that is running; a packet only needs the same node. */
static bool reaches(const struct sim_slot *s, const struct sim_event *e)
{
    if (e->life != s->life)
        return false;
    if (e->kind == SIM_BOOT)
        return !s->node.up;
    return s->node.up && (e->kind == SIM_PACKET || e->boot == s->boots);
}

static void take_event(struct sim_world *w, const struct sim_event *e)
{
    struct sim_slot *s = &w->slots[e->slot];
    switch (e->kind) {
    case SIM_PACKET:
        packet_arrives(w, s, e->packet);
        break;
    case SIM_TIMER:
        timer_fires(w, s);
        break;
    case SIM_DISK:
    case SIM_LOG_READ:
    case SIM_APPLIED:
    case SIM_ITERATION_ENDS:
        sim_process_take(w, s, e->kind);
        break;
    case SIM_LOST:
        peer_is_lost(w, s, e->peer);
        break;
    case SIM_BOOT:
        sim_slot_boot(w, s);
        break;
    case SIM_FETCHED:
        sim_snapshot_fetched(w, s, e->index);
        break;
    case SIM_INSTALLED:
        sim_snapshot_installed(w, s, e->index);
        break;
    case SIM_RESYNCHRONIZES:
        sim_slot_wipe(w, s);
        break;
    case SIM_CLIENT:
        sim_client_act(w);
        break;
    case SIM_NEMESIS:
        sim_fault_strike(w, e->fault);
        break;
    case SIM_REDIAL:
        sim_address_tick(w);
        break;
    }
}

bool sim_world_turn(struct sim_world *w)
{
    if (w->failed || w->heap.count == 0)
        return false;
    struct sim_event e = heap_pop(&w->heap);
    struct sim_slot *s = &w->slots[e.slot];
    bool of_a_node = e.kind != SIM_CLIENT && e.kind != SIM_NEMESIS && e.kind != SIM_REDIAL;
    w->now_us = e.at_us;
    if (of_a_node && reaches(s, &e) && s->paused_until_us > w->now_us && e.kind != SIM_BOOT) {
        if (e.kind == SIM_TIMER && s->timer_at_us == w->now_us)
            s->timer_at_us = s->paused_until_us;
        sim_world_schedule(w, s->paused_until_us - w->now_us, e); /* in order when it wakes */
        return true;
    }
    if (!of_a_node || reaches(s, &e)) {
        take_event(w, &e);
        sim_check_would_read(w);
    }
    if (e.kind == SIM_PACKET)
        memory_free(e.packet);
    return !w->failed;
}

/* ---- Worlds ---- */

struct sim_world *sim_world_new(void)
{
    return memory_zalloc(sizeof(struct sim_world));
}

void sim_world_end(struct sim_world *w)
{
    for (uint32_t i = 0; i < SIM_MAX_SLOTS; i++)
        sim_node_close(&w->slots[i].node);
    if (!sim_payloads_clear())
        sim_world_fail(w, "17: a driver that was closed still holds a payload");
}

static void clear(struct sim_world *w)
{
    sim_world_end(w);
    heap_clear(&w->heap);
    for (uint32_t i = 0; i < SIM_MAX_SLOTS; i++) {
        sim_disk_close(&w->slots[i].backup.disk);
        w->slots[i] = (struct sim_slot){.index = i};
    }
    sim_configs_clear(&w->configs);
    struct sim_history *h = &w->history;
    sim_map_close(&h->entries);
    sim_map_close(&h->votes);
    sim_map_close(&h->leaders);
    sim_map_close(&h->places);
    h->commit = 0;
    h->config_count = 0;
    h->elections = 0;
    h->installed = 0;
    h->went_back = 0;
    h->proven = 0;
    h->copies = 0;
    h->log_reads = 0;
    w->client.op_count = 0;
    w->client.read_count = 0;
    w->client.tokens = 0;
    w->client.acked = 0;
    w->client.reads_done = 0;
    w->client.reads_stale = 0;
    w->client.grants = 0;
    w->doubt_until_us = 0;
    w->addresses = 0;
    w->copy.of = NULL;
    memset(w->blocked_until_us, 0, sizeof(w->blocked_until_us));
    memset(w->narrow_until_us, 0, sizeof(w->narrow_until_us));
    memset(w->flap_us, 0, sizeof(w->flap_us));
    memset(w->bulk_at_us, 0, sizeof(w->bulk_at_us));
    memset(w->stuck_until_us, 0, sizeof(w->stuck_until_us));
    memset(w->wires, 0, sizeof(w->wires));
    w->now_us = 0;
    w->steps = 0;
    w->hash = 0;
    w->hot_until_us = 0;
    w->reads_until_us = 0;
    w->settling = false;
    w->busy = false;
    w->failed = false;
}

void sim_world_free(struct sim_world *w)
{
    clear(w);
    memory_free(w->heap.events);
    memory_free(w->history.committed);
    memory_free(w->history.configs);
    memory_free(w->client.ops);
    memory_free(w);
}

/* The founders share one committed entry, their configuration; the other slots are empty. */
static void found_cluster(struct sim_world *w)
{
    struct raft_config config = {.level = w->swarm.level,
                                 .voter_limit = w->swarm.voter_limit,
                                 .remove_after_s = w->swarm.remove_after_s,
                                 .count = w->swarm.founders};
    for (uint32_t i = 0; i < w->swarm.slots; i++) {
        slot_start(w, &w->slots[i]);
        snprintf(w->slots[i].address, RAFT_ADDRESS_BYTES, "10.0.0.%u:8001", i + 1);
        w->slots[i].disk_us = w->swarm.disk_us;
        w->slots[i].clock_us = sim_between(&w->rng, 1000000, 10000000);
        w->slots[i].drift_ppm = (int32_t)sim_below(&w->rng, 2 * w->swarm.drift_ppm + 1);
        w->slots[i].drift_ppm -= (int32_t)w->swarm.drift_ppm;
    }
    for (uint32_t i = 0; i < config.count; i++) {
        config.members[i] = sim_world_member(&w->slots[i]);
        config.members[i].voter = i < config.count - w->swarm.learners;
        config.members[i].promote = config.voter_limit && !config.members[i].voter;
        config.members[i].voter_out = w->swarm.is_joint && config.members[i].voter && i > 0;
    }
    uint8_t bytes[RAFT_MAX_CONFIG_BYTES];
    uint32_t length = (uint32_t)raft_config_encode(&config, bytes, sizeof(bytes));
    struct sim_entry first = {.term = 1,
                              .kind = RAFT_ENTRY_CONFIG,
                              .bytes = length,
                              .config = sim_configs_add(&w->configs, bytes, length)};
    for (uint32_t i = 0; i < w->swarm.founders; i++) {
        sim_log_append(&w->slots[i].node.disk.log, &first);
        w->slots[i].node.disk.hard.term = first.term;
        w->slots[i].applied = 1;
    }
    sim_check_founded(w, &first);
}

void sim_world_found(struct sim_world *w, uint64_t seed,
                     void (*draw)(struct sim_swarm *swarm, struct sim_rng *rng))
{
    clear(w);
    set_hooks(w);
    w->seed = seed;
    w->rng.state = sim_mix(seed + 1);
    draw(&w->swarm, &w->rng);
    found_cluster(w);
    for (uint32_t i = 0; i < w->swarm.slots; i++)
        sim_slot_boot(w, &w->slots[i]);
    sim_faults_start(w);
    if (w->swarm.fault_us[SIM_FAULT_MOVE])
        sim_world_schedule(w, 0, (struct sim_event){.kind = SIM_REDIAL});
    if (w->swarm.client_us)
        sim_world_schedule(w, w->swarm.election_us, (struct sim_event){.kind = SIM_CLIENT});
}

static void play(struct sim_world *w)
{
    while (w->steps < w->swarm.steps && sim_world_turn(w))
        continue;
    if (!w->failed)
        sim_settle(w);
}

void sim_world_play(struct sim_world *w, uint64_t seed)
{
    sim_world_found(w, seed, sim_swarm_draw);
    play(w);
}

void sim_world_play_leases(struct sim_world *w, uint64_t seed)
{
    sim_world_found(w, seed, sim_swarm_draw_leases);
    play(w);
}

void sim_world_play_standbys(struct sim_world *w, uint64_t seed)
{
    sim_world_found(w, seed, sim_swarm_draw_standbys);
    play(w);
}

void sim_world_play_narrow(struct sim_world *w, uint64_t seed)
{
    sim_world_found(w, seed, sim_swarm_draw_narrow);
    play(w);
}
