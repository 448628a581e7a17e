/* SPDX-License-Identifier: MIT */
#include "fuse/special/special_pages.h"

#include <errno.h>

#include "base/memory.h"
#include "fuse/caller/system_call.h"
#include "fuse/special/special.h"

enum pages_step {
    PAGES_CALL,
    PAGES_REPLY,
};

static const char *const pages_steps[] = {
    [PAGES_CALL] = "caller's system call",
    [PAGES_REPLY] = "reply",
};

static void on_call(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    if (call.kind == SYSTEM_CALL_NONE)
        flow_resume(r);
    else
        request_reply(r, -EINVAL);
}

static int run_pages(struct request *r, int step)
{
    switch ((enum pages_step)step) {
    case PAGES_CALL:
        system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_call, r);
        return FLOW_WAITS;
    case PAGES_REPLY:
        break;
    }
    r->out = memory_zalloc(r->bytes);
    r->result.bytes = r->bytes; /* whole pages, because a short read would shrink the file */
    special_read(r->handle, r->offset, r->bytes, r->out);
    request_reply_data(r);
    return FLOW_ENDED;
}

static void loop_pages(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_pages);
}

static const struct flow pages_flow = {"read of special pages", pages_steps, loop_pages};

void special_pages_read(struct request *r)
{
    flow_start(r, &pages_flow, PAGES_CALL);
}
