/* SPDX-License-Identifier: MIT */
#include "raft/core/progress.h"

#include <assert.h>
#include <string.h>

enum { MAX_DOUBLINGS = 4 }; /* of the pause between two checks */

void progress_reset(struct progress *p, raft_id id, uint64_t next, uint64_t now_us)
{
    memset(p, 0, sizeof(*p));
    p->id = id;
    p->next = next;
    p->since_us = p->progress_us = p->excused_us = now_us;
}

static void enter(struct progress *p, enum progress_state state)
{
    p->state = state;
    p->sent_index = 0;
    p->check_due = p->checked = false;
    p->head = p->count = 0;
    p->bytes = 0;
}

void progress_probe(struct progress *p, uint64_t next)
{
    enter(p, PROGRESS_PROBE);
    p->next = next > p->match ? next : p->match + 1;
}

void progress_refused(struct progress *p, uint64_t next)
{
    progress_probe(p, next);
    p->losses += p->next == p->refused_next;
    p->refused_next = p->next;
}

void progress_excuse(struct progress *p, uint64_t now_us)
{
    p->excused_us = now_us;
    p->refused_next = 0;
    p->losses = 0;
}

void progress_replicate(struct progress *p)
{
    enter(p, PROGRESS_REPLICATE);
    p->next = p->match + 1;
}

void progress_snapshot(struct progress *p)
{
    enter(p, PROGRESS_SNAPSHOT);
    progress_restart_catching_up(p);
}

bool progress_has_room(const struct progress *p)
{
    switch (p->state) {
    case PROGRESS_PROBE:
        return p->sent_index == 0;
    case PROGRESS_REPLICATE:
        return p->count < RAFT_MAX_INFLIGHT && p->bytes < RAFT_MAX_INFLIGHT_BYTES;
    case PROGRESS_SNAPSHOT:
        return false;
    }
    return false;
}

static bool is_waiting(const struct progress *p)
{
    return p->sent_index > p->match;
}

void progress_sent(struct progress *p, uint64_t last_index, uint32_t bytes, uint64_t now_us)
{
    if (!is_waiting(p))
        p->waiting_us = now_us;
    p->sent_index = last_index;
    if (p->state == PROGRESS_PROBE)
        return;
    assert(p->state == PROGRESS_REPLICATE && p->count < RAFT_MAX_INFLIGHT);
    if (p->count == 0)
        p->progress_us = now_us;
    p->flights[(p->head + p->count++) % RAFT_MAX_INFLIGHT] =
        (struct progress_flight){.last_index = last_index, .bytes = bytes};
    p->bytes += bytes;
    p->next = last_index + 1;
}

bool progress_matched(struct progress *p, uint64_t match, uint64_t now_us)
{
    while (p->count > 0 && p->flights[p->head].last_index <= match) {
        p->bytes -= p->flights[p->head].bytes;
        p->head = (p->head + 1) % RAFT_MAX_INFLIGHT;
        p->count--;
    }
    if (p->next <= match)
        p->next = match + 1;
    if (match <= p->match)
        return false;
    p->match = match;
    p->progress_us = p->waiting_us = now_us;
    progress_excuse(p, now_us);
    p->checks = 0;
    p->check_due = false;
    return true;
}

void progress_heard(struct progress *p, uint64_t pause_us, uint64_t now_us)
{
    p->check_due = is_waiting(p) && now_us >= p->waiting_us + (pause_us << p->checks);
}

void progress_check_sent(struct progress *p, uint64_t now_us)
{
    p->check_due = false;
    p->checked = true;
    p->waiting_us = now_us;
    if (p->checks < MAX_DOUBLINGS)
        p->checks++;
}

bool progress_awaits(const struct progress *p, uint64_t prev_index)
{
    if (prev_index <= p->match || p->state == PROGRESS_SNAPSHOT)
        return false;
    return p->state == PROGRESS_REPLICATE || prev_index == p->next - 1 ||
           (p->checked && prev_index == p->sent_index);
}

bool progress_keeps_up(const struct progress *p)
{
    return p->state == PROGRESS_REPLICATE && p->checks < 2;
}

void progress_restart_catching_up(struct progress *p)
{
    p->catch_up_index = 0;
    p->catch_up_rounds = 0;
    p->caught_up = false;
}
