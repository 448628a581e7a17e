/* SPDX-License-Identifier: MIT */
/* fault_types.c - what each kind of fault does. */
#include "base/number.h"
#include "cluster/driver.h"
#include "cluster/fault.h"
#include "cluster/host.h"
#include "cluster/link.h"
#include "cluster/quorum.h"
#include "cluster/restarts.h"
#include "machine/fiber.h"
#include "machine/random.h"

enum { MOST_RECONNECT_US = 200 * MS };

/* ---- Links ---- */

static void cut(int node)
{
    hosts[node].cuts++;
    links_drop(node, true);
    quorum_review();
}

static void mend(int node)
{
    hosts[node].cuts--;
    links_note_change(node);
    quorum_review();
}

static void begin_cut(const struct fault *f)
{
    cut(f->node);
}

static void end_cut(const struct fault *f)
{
    mend(f->node);
}

static void end_jump(const struct fault *f)
{
    catchup_require(&hosts[f->node]);
    mend(f->node);
}

static void begin_outage(const struct fault *f)
{
    (void)f;
    for (int node = 0; node < NODES; node++)
        cut(node);
}

static void end_outage(const struct fault *f)
{
    (void)f;
    for (int node = 0; node < NODES; node++)
        mend(node);
}

static void *reconnect(void *host)
{
    const int node = ((struct host *)host)->node;
    fiber_sleep(random_below("reconnect", (uint64_t)node, MOST_RECONNECT_US));
    links_reconnect(node);
    return NULL;
}

static void begin_late(const struct fault *f)
{
    links_hold(f->node);
    fiber_start("reconnect", (uint64_t)f->node, reconnect, &hosts[f->node]);
}

static void end_late(const struct fault *f)
{
    links_release(f->node);
}

/* ---- Faults that only count in the host ---- */

static void count(const struct fault *f, unsigned step)
{
    struct host *host = &hosts[f->node];
    host->deafnesses += f->kind == FAULT_DEAF || f->kind == FAULT_DELAY ? step : 0;
    host->mutenesses += f->kind == FAULT_MUTE || f->kind == FAULT_DELAY ? step : 0;
    host->stalls += f->kind == FAULT_STALL ? step : 0;
    host->pauses += f->kind == FAULT_PAUSE ? step : 0;
    host->slow_disks += f->kind == FAULT_SLOW ? step : 0;
    full_disks += f->kind == FAULT_FULL ? step : 0;
    quorum_review();
}

static void count_up(const struct fault *f)
{
    count(f, 1);
}

static void count_back(const struct fault *f)
{
    count(f, -1U);
}

/* A thread of that daemon that has raised the event goes on until it next waits. */
static void begin_pause(const struct fault *f)
{
    raise_to(&hosts[f->node].daemon->paused_until_us, clock_us + (uint64_t)f->length_ms * MS);
    count_up(f);
}

/* On the fault's own fiber, since the event may come from within a commit. */
static void elect(const struct fault *f)
{
    quorum_elect(f->node);
}

const struct fault_type fault_types[FAULT_KINDS] = {
    [FAULT_CUT] = {"cut", .has_length = true, .begin = begin_cut, .end = end_cut},
    [FAULT_DELAY] = {"delay", .has_length = true, .begin = count_up, .end = count_back},
    [FAULT_DEAF] = {"deaf", .has_length = true, .begin = count_up, .end = count_back},
    [FAULT_MUTE] = {"mute", .has_length = true, .begin = count_up, .end = count_back},
    [FAULT_STALL] = {"stall", .has_length = true, .begin = count_up, .end = count_back},
    [FAULT_LATE] = {"late", .has_length = true, .begin = begin_late, .end = end_late},
    [FAULT_PAUSE] = {"pause", .has_length = true, .begin = begin_pause, .end = count_back},
    [FAULT_OUTAGE] = {"outage", .has_length = true, .strikes_all = true, .begin = begin_outage,
                      .end = end_outage},
    [FAULT_ELECTION] = {"election", .end = elect},
    [FAULT_FULL] = {"full", .has_length = true, .strikes_all = true, .begin = count_up,
                    .end = count_back},
    [FAULT_SLOW] = {"slow", .has_length = true, .begin = count_up, .end = count_back},
    [FAULT_JUMP] = {"jump", .has_length = true, .begin = begin_cut, .end = end_jump},
    [FAULT_RESTART] = {"restart", .begin = restarts_begin, .end = restarts_end},
    [FAULT_TOGGLE_LINGER] = {"toggle-linger", .begin = restarts_begin, .end = restarts_end},
    [FAULT_PLANNED_STOP] = {"planned-stop", .has_length = true, .begin = restarts_begin,
                            .end = restarts_end},
    [FAULT_STOP] = {"stop", .has_length = true, .begin = restarts_begin, .end = restarts_end},
    [FAULT_CRASH] = {"crash", .has_length = true, .begin = restarts_begin, .end = restarts_end},
    [FAULT_CRASH_STUCK] = {"crash-stuck", .has_length = true, .begin = restarts_begin,
                           .end = restarts_end},
    [FAULT_CRASH_ALL] = {"crash-all", .has_length = true, .begin = restarts_begin,
                         .end = restarts_end},
    [FAULT_CRASH_KEEPER] = {"crash-keeper", .begin = restarts_begin, .end = restarts_end},
};
