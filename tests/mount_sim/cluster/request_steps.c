/* SPDX-License-Identifier: MIT */
#include "cluster/request_steps.h"

#include <inttypes.h>
#include <string.h>

#include "fuse/request/request.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

static void on_step(const struct request *r)
{
    const char *operation = r->flow.flow->name, *step = flow_step_name(r);
    char group[sizeof("step of ") + NAME_MAX];
    if (!step)
        fail("step %d of %s has no name", r->flow.step, operation);
    stpcpy(stpcpy(group, "step of "), operation);
    tally(group, step);
    trace(TRACE_REQUESTS, "n%d .. %" PRIu64 " %s: %s", fiber_node() + 1, r->raw->unique, operation,
          step);
}

void request_steps_watch(void)
{
    flow_observer = on_step;
}
