/* SPDX-License-Identifier: MIT */
#include "fuse/request/flow.h"

#include "base/thread.h"
#include "fuse/request/request.h"

void (*flow_observer)(const struct request *r);

static void run(struct request *r, int step)
{
    debug_assert_thread("loop");
    r->flow.substep = nullptr;
    r->flow.flow->loop(r, step);
}

void flow_start(struct request *r, const struct flow *flow, int step)
{
    r->flow = (struct flow_state){.flow = flow, .retry_step = step};
    run(r, step);
}

void flow_resume(struct request *r)
{
    r->flow.result = NULL;
    run(r, r->flow.step + 1);
}

void flow_resume_changed(struct request *r, int status, const struct store_result *result)
{
    r->flow.status = status;
    r->flow.result = result;
    run(r, r->flow.step + 1);
}

void flow_retry(struct request *r)
{
    r->flow.result = NULL;
    run(r, r->flow.retry_step);
}

void flow_retry_at(struct request *r, int step)
{
    r->flow.retry_step = step;
}

static void on_unreached(struct request *r)
{
    r->flow.result = NULL;
    run(r, r->flow.unreached_step);
}

void flow_if_unreached(struct request *r, int step)
{
    r->flow.unreached_step = step;
    r->unreached = on_unreached;
}

int flow_reply(struct request *r, int status)
{
    request_reply(r, status);
    return FLOW_ENDED;
}

void flow_name_substep(struct request *r, const char *name)
{
    r->flow.substep = name;
#ifdef RAFTFS_HOOKS
    if (flow_observer && name)
        flow_observer(r);
#endif
}

const char *flow_step_name(const struct request *r)
{
    if (r->flow.substep)
        return r->flow.substep;
    return r->flow.flow ? r->flow.flow->step_names[r->flow.step] : NULL;
}
