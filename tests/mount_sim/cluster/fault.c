/* SPDX-License-Identifier: MIT */
#include "cluster/fault.h"

#include "base/memory.h"
#include "cluster/quorum.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum { MOST_FAULTS = 64 };

static struct fault_record records[MOST_FAULTS];
static unsigned armed_count, begun_count, lasting_count;
static bool is_over;

struct armed {
    struct fault fault;
    struct fault_record *record; /* once it has begun */
};

static void begin(struct armed *a)
{
    struct fault *fault = &a->fault;
    const struct fault_type *type = &fault_types[fault->kind];
    if (fault->node == FAULT_AT_LEADER)
        fault->node = quorum_leader() < 0 ? 0 : quorum_leader();
    a->record = &records[begun_count++];
    *a->record = (struct fault_record){*fault, clock_us, NEVER};
    lasting_count++;
    outcome_note_waiting_faults(armed_count - begun_count);
    tally("fault", type->name);
    trace(TRACE_CALLS, "fault begins: %s n%d, %u ms", type->name, fault->node + 1,
          type->has_length ? fault->length_ms : 0);
    if (type->begin)
        type->begin(fault);
}

static void end(struct armed *a)
{
    const struct fault *fault = &a->fault;
    const struct fault_type *type = &fault_types[fault->kind];
    if (type->has_length) {
        fiber_wait(NULL, a->record->began_us + (uint64_t)fault->length_ms * MS);
        trace(TRACE_CALLS, "fault ends: %s n%d", type->name, fault->node + 1);
    }
    if (type->end)
        type->end(fault);
    a->record->ended_us = clock_us;
    lasting_count--;
    fiber_wake(&lasting_count);
    event_raise(fault->node, NULL, "recovers", NULL);
}

static void *run_fault(void *arg)
{
    struct armed *a = arg;
    if (!a->record)
        fiber_wait(NULL, clock_us + a->fault.delay_us);
    if (!a->record && !is_over)
        begin(a);
    if (a->record)
        end(a);
    memory_free(a);
    return NULL;
}

/* The fiber comes first, since a fault may end the caller's daemon. */
static void fire(void *ctx, int node)
{
    struct armed *a = ctx;
    if (a->fault.node == FAULT_AT_EVENT)
        a->fault.node = node;
    fiber_start("fault", a->fault.kind, run_fault, a);
    if (a->fault.delay_us == 0 && !is_over)
        begin(a);
}

void fault_arm(const struct fault *fault)
{
    if (armed_count++ == MOST_FAULTS)
        fail("simulator: more than %d faults", MOST_FAULTS);
    outcome_note_waiting_faults(armed_count - begun_count);
    struct armed *a = memory_alloc(sizeof(*a));
    *a = (struct armed){.fault = *fault};
    event_watch(&fault->when, fire, a);
}

void faults_finish(void)
{
    is_over = true;
    while (lasting_count)
        fiber_wait(&lasting_count, NEVER);
}

void faults_forget(void)
{
    armed_count = begun_count = 0;
    is_over = false;
}

const struct fault_record *fault_record(unsigned k)
{
    return k < begun_count ? &records[k] : NULL;
}
