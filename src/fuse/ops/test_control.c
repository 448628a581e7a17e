/* SPDX-License-Identifier: MIT */
#include "fuse/ops/test_control.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/stretch.h"
#include "fuse/buffer/buffer.h"
#include "fuse/cache/notify.h"
#include "fuse/file/layer.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/rewrite.h"

static void reply_state(struct request *r)
{
    char text[32];
    unsigned parked = 0;
    list_for_each_entry (const struct request, other, &r->mount->requests->watchdog.live,
                         in_watchdog)
        parked += other->wait == REQUEST_PARKED;
    int bytes = snprintf(text, sizeof(text), "%u %u", r->mount->running - 1, parked);
    r->result.value = buf_copy(text, (uint32_t)bytes);
    request_reply_attribute(r);
}

enum current_step { CURRENT_BARRIER, CURRENT_INVALIDATIONS, CURRENT_REPLY };

static const char *const current_steps[] = {
    [CURRENT_BARRIER] = "barrier",
    [CURRENT_INVALIDATIONS] = "invalidations",
    [CURRENT_REPLY] = "reply",
};

static int run_current(struct request *r, int step)
{
    switch ((enum current_step)step) {
    case CURRENT_BARRIER:
        request_confirm(r, flow_resume);
        return FLOW_WAITS;
    case CURRENT_INVALIDATIONS:
        notify_drain(r, flow_resume);
        return FLOW_WAITS;
    case CURRENT_REPLY:
        break;
    }
    reply_state(r);
    return FLOW_ENDED;
}

static void loop_current(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_current);
}

static const struct flow current_flow = {"test control", current_steps, loop_current};

static void pass_deadlines(struct mount *m, bool of_truncations)
{
    rewrite_age_all(m);
    timers_expire(m->timers, TIMER_50_MS);
    if (of_truncations)
        timers_expire(m->timers, TIMER_STRETCHED_1_S);
}

static int obey(struct mount *m, const char *word)
{
    if (strcmp(word, "idle") == 0)
        pass_deadlines(m, false);
    else if (strcmp(word, "deadline") == 0)
        pass_deadlines(m, true);
    else if (strcmp(word, "land") == 0)
        m->files->next_fault = SUBMIT_FAULT_LANDS;
    else if (strcmp(word, "lose") == 0)
        m->files->next_fault = SUBMIT_FAULT_LOST;
    else if (strcmp(word, "refuse") == 0)
        m->files->next_fault = SUBMIT_FAULT_NO_SPACE;
    else if (strcmp(word, "disarm") == 0)
        m->files->next_fault = SUBMIT_FAULT_NONE;
    else if (strcmp(word, "state") != 0)
        return buffer_obey(m, word);
    return 0;
}

bool test_control(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t bytes)
{
    static const char prefix[] = "trusted.raftfs.";
    if (stretched(1) == 1 || strncmp(name, prefix, strlen(prefix)) != 0)
        return false;
    const char *word = name + strlen(prefix);
    struct request *r = request_new(req, nodeid);
    r->bytes = bytes;
    if (strcmp(word, "current") == 0) {
        flow_start(r, &current_flow, CURRENT_BARRIER);
        return true;
    }
    r->status = obey(r->mount, word);
    reply_state(r);
    return true;
}
