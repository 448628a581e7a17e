/* SPDX-License-Identifier: MIT */
/*
 * sim_process.c - what runs around a node's driver: its event loop, its state machine, the log's
 * threads, and the free space on its disk.
 *
 * A loop iteration ends as in node/loop.c, usually after each event. Some end late, so that several
 * events share one, and the log's completions are handled after them. In some worlds the state
 * machine lags behind what it was handed, and reads of the log fail.
 *
 * Invariant 17, of the driver: the state machine is handed exactly what was committed, in order;
 * what was read from the log is sent only in the term that wanted it; when an iteration ends, the
 * net has the core's members and the core knows how full the disk is. No reference to a payload is
 * lost (sim_world_end()).
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "disk/space.h"
#include "raft/driver/driver_state.h"
#include "sim_world.h"

enum { LONG_BACKLOG = 16 }; /* entries */

/* At most one such event is on its way. */
static void await(struct sim_world *w, struct sim_slot *s, bool *awaited, enum sim_event_kind kind,
                  uint64_t delay_us)
{
    *awaited = true;
    sim_world_schedule(w, delay_us, sim_slot_event(s, kind));
}

/* ---- The state machine ---- */

void sim_process_apply(struct sim_world *w, struct sim_slot *s, uint64_t index,
                       const struct sim_entry *e)
{
    if (s->process.installing || index != s->process.handed + 1 || index > s->commit) {
        sim_world_fail(w,
                       "17: node %" PRIu64 " applies %" PRIu64 " after %" PRIu64
                       ", with commit %" PRIu64 "%s",
                       s->node.id, index, s->process.handed, s->commit,
                       s->process.installing ? ", during an installation" : "");
        return;
    }
    if (!sim_entry_equal(e, &w->history.committed[index - 1].entry))
        sim_world_fail(w,
                       "17: node %" PRIu64 " applies another entry %" PRIu64 " (t%" PRIu64
                       ") than was committed (t%" PRIu64 ")",
                       s->node.id, index, e->term, w->history.committed[index - 1].entry.term);
    s->process.handed = index;
    if (w->swarm.apply_us == 0)
        s->applied = index;
}

static void applied(struct sim_world *w, struct sim_slot *s)
{
    s->process.applying = false;
    if (s->applied < s->process.handed)
        s->applied = sim_chance(&w->rng, 700)
                         ? s->process.handed
                         : sim_between(&w->rng, s->applied + 1, s->process.handed);
}

/* ---- The disk ---- */

static uint64_t stall_us(const struct sim_world *w, const struct sim_slot *s)
{
    return s->stalled_until_us > w->now_us ? s->stalled_until_us - w->now_us : 0;
}

/* A read from the page cache does not wait for a stalled disk. */
static uint64_t read_us(struct sim_world *w, const struct sim_slot *s)
{
    return sim_delay(&w->rng, s->disk_us / 2) + (sim_chance(&w->rng, 500) ? stall_us(w, s) : 0);
}

static void feed_disk(struct sim_world *w, struct sim_slot *s)
{
    struct sim_disk *disk = &s->node.disk;
    uint32_t pushed = disk->queued - s->node.log_seam.unpushed;
    if (disk->in_flight || !pushed)
        return;
    sim_disk_begin(disk, (uint32_t)sim_between(&w->rng, 1, pushed));
    uint64_t delay_us = sim_delay(&w->rng, s->disk_us) + stall_us(w, s);
    sim_world_schedule(w, delay_us, sim_slot_event(s, SIM_DISK));
}

static void written(struct sim_world *w, struct sim_slot *s)
{
    uint64_t write_id = 0;
    /* One by one: a batch may hold a vote and the next term, and that vote was given too. */
    while (sim_disk_finish(&s->node.disk, &write_id))
        sim_check_disk(w, s);
    sim_node_persisted(&s->node, write_id);
    if (sim_chance(&w->rng, 500))
        sim_node_poll(&s->node); /* else after the other events of this iteration */
}

/*
 * Clients here may write gigabytes in a moment. So that deadlines need not grow with that, a healed
 * disk reads a long backlog in one piece.
 */
static void read_back(struct sim_world *w, struct sim_slot *s)
{
    bool fails = !w->settling && sim_chance(&w->rng, w->swarm.read_error_per_mille);
    const struct raft_log_read *read = &s->node.log_seam.reads->read;
    bool whole = w->settling && read->last > read->first + LONG_BACKLOG;
    s->process.reading = false;
    sim_trace_line(&w->trace, "%12.6f node %-4" PRIu64 "        %s %" PRIu64 "..%" PRIu64,
                   (double)w->now_us / 1e6, s->node.id, fails ? "FAILS to read" : "reads",
                   read->first, read->last);
    sim_node_finish_read(&s->node, fails ? -EIO : 0, whole ? UINT64_MAX : RAFT_MAX_APPEND_BYTES);
    w->history.log_reads++;
}

/* Either the log or the state machine runs out of space, mostly completely. */
void sim_process_fill(struct sim_world *w, struct sim_slot *s, bool full)
{
    struct sim_node *n = &s->node;
    s->full = full;
    if (!n->up)
        return;
    bool log_full = full && sim_chance(&w->rng, 500);
    s->process.packed = full && sim_chance(&w->rng, 800);
    int64_t free_bytes = s->process.packed ? -1 : SPACE_FULL_BYTES - 1;
    n->log_free_bytes = log_full ? free_bytes : SIM_FREE_BYTES;
    n->store_free_bytes = full && !log_full ? free_bytes : SIM_FREE_BYTES;
    n->crowded = full && sim_chance(&w->rng, 500);
    sim_slot_enter(w, s);
    s->process.filled_us = n->now_us;
    n->log_seam.options.on_space(n->log_seam.options.ctx, log_full);
    sim_slot_leave(w, s);
}

/* ---- Loop iterations ---- */

static bool same_members(const struct raft_config *a, const struct raft_config *b)
{
    bool same = a->count == b->count;
    for (uint32_t i = 0; same && i < a->count; i++)
        same = a->members[i].id == b->members[i].id &&
               strcmp(a->members[i].address, b->members[i].address) == 0;
    return same;
}

static void check_members(struct sim_world *w, struct sim_slot *s)
{
    const struct raft_net *net = &s->node.net_seam;
    uint64_t index = 0;
    const struct raft_config *config = raft_config(s->node.core, &index);
    if (net->config_index != index || net->level != config->level ||
        !same_members(&net->members, config))
        sim_world_fail(w,
                       "17: the net of node %" PRIu64 " has a configuration of entry %" PRIu64
                       " that is not its core's, of entry %" PRIu64,
                       s->node.id, net->config_index, index);
}

/* The driver measures the free space in a step, if it has not for a while. */
static void check_free_space(struct sim_world *w, const struct sim_slot *s)
{
    const struct sim_process *p = &s->process;
    if (p->stepped_us >= p->filled_us + RAFT_DRIVER_FULL_US &&
        (p->told_full != s->full || (p->packed && !p->told_packed)))
        sim_world_fail(w, "17: the core of node %" PRIu64 " is not told that its disk %s",
                       s->node.id, s->full ? "is full" : "has free space");
}

static void end_iteration(struct sim_world *w, struct sim_slot *s)
{
    struct raft_driver *driver = s->node.driver;
    do {
        sim_node_poll(&s->node);
        raft_driver_applied(driver, s->applied);
        raft_driver_flush(driver, w->steps % 2);
        raft_driver_applied(driver, s->applied);
    } while (!w->failed && (s->node.loop.woken || raft_driver_runnable(driver)));
    check_free_space(w, s);
}

struct raft_driver *sim_slot_enter(struct sim_world *w, struct sim_slot *s)
{
    return sim_node_enter(&s->node, sim_slot_now(w, s));
}

void sim_slot_leave(struct sim_world *w, struct sim_slot *s)
{
    struct sim_process *p = &s->process;
    if (!p->in_iteration && !w->settling && sim_chance(&w->rng, w->swarm.late_iteration_per_mille))
        await(w, s, &p->in_iteration, SIM_ITERATION_ENDS,
              sim_delay(&w->rng, w->swarm.iteration_us));
    if (!p->in_iteration)
        end_iteration(w, s);
    sim_node_leave(&s->node);
    if (p->config_changed && !p->in_iteration) {
        p->config_changed = false;
        check_members(w, s);
    }
    sim_slot_arm_timer(w, s);
    feed_disk(w, s);
    if (s->node.log_seam.reads && !p->reading)
        await(w, s, &p->reading, SIM_LOG_READ, read_us(w, s));
    if (s->applied < p->handed && !p->applying)
        await(w, s, &p->applying, SIM_APPLIED, sim_delay(&w->rng, w->swarm.apply_us));
}

void sim_process_take(struct sim_world *w, struct sim_slot *s, enum sim_event_kind kind)
{
    sim_slot_enter(w, s);
    if (kind == SIM_DISK)
        written(w, s);
    else if (kind == SIM_LOG_READ)
        read_back(w, s);
    else if (kind == SIM_APPLIED)
        applied(w, s);
    else
        s->process.in_iteration = false;
    sim_slot_leave(w, s);
}
