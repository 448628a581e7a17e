/* SPDX-License-Identifier: MIT */
#include "fuse/ops/refused_link.h"

#include <errno.h>
#include <string.h>

#include "base/report.h"
#include "base/thread.h"
#include "formats/names.h"
#include "fuse/mount_state.h"

static void report_refusal(void)
{
    static uint64_t reported_us;
    debug_assert_thread("loop");
    if (report_is_due(&reported_us))
        report_warn("a symbolic link was refused (EPERM), because its target is absolute or "
                    "contains \"..\". To allow clients such links, run this on a member: "
                    "raftfsctl volume set VOLUME --symlinks any");
}

static bool is_refusal(const struct request *r, int status)
{
    return status == -EPERM && r->mount->backend->is_client;
}

int refused_link_reply_new(struct request *r, int status)
{
    if (is_refusal(r, status) && target_leads_outside(r->data, r->bytes))
        report_refusal();
    return flow_reply(r, status);
}

enum refusal_step { REFUSAL_QUERY, REFUSAL_REPLY };

static const char *const refusal_steps[] = {[REFUSAL_QUERY] = "query", [REFUSAL_REPLY] = "reply"};

static int linked_query(const struct request *r, struct query_result *result)
{
    return store_readlink(r->store, r->ino, &result->value);
}

static int renamed_query(const struct request *r, struct query_result *result)
{
    int status = store_lookup(r->store, r->nodeid, r->name, strlen(r->name), &result->attr);
    return status < 0 ? status : store_readlink(r->store, result->attr.ino, &result->value);
}

static int run_refusal(struct request *r, int step)
{
    switch ((enum refusal_step)step) {
    case REFUSAL_QUERY:
        request_ask(r, r->raw->opcode == FUSE_LINK ? linked_query : renamed_query, flow_resume);
        return FLOW_WAITS;
    case REFUSAL_REPLY:
        break;
    }
    const struct buf *target = r->result.value;
    if (r->status == 0 && target_leads_outside((const char *)target->data, target->bytes))
        report_refusal();
    return flow_reply(r, -EPERM);
}

static void loop_refusal(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_refusal);
}

static const struct flow refusal_flow = {"refused link", refusal_steps, loop_refusal};

int refused_link_reply(struct request *r, int status)
{
    if (!is_refusal(r, status))
        return flow_reply(r, status);
    flow_start(r, &refusal_flow, REFUSAL_QUERY);
    return FLOW_ENDED;
}
