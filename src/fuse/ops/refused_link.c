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

void refused_link_reply_new(struct request *r, int status)
{
    if (is_refusal(r, status) && target_leads_outside(r->data, r->bytes))
        report_refusal();
    request_reply(r, status);
}

static void reply_with_target(struct request *r)
{
    const struct buf *target = r->result.value;
    if (r->status == 0 && target_leads_outside((const char *)target->data, target->bytes))
        report_refusal();
    request_reply(r, -EPERM);
}

static void ask_target(struct request *r, int status, query_fn *query)
{
    if (is_refusal(r, status))
        request_ask(r, query, reply_with_target);
    else
        request_reply(r, status);
}

static int linked_query(const struct request *r, struct query_result *result)
{
    return store_readlink(r->store, r->ino, &result->value);
}

void refused_link_reply_linked(struct request *r, int status)
{
    ask_target(r, status, linked_query);
}

static int renamed_query(const struct request *r, struct query_result *result)
{
    int status = store_lookup(r->store, r->nodeid, r->name, strlen(r->name), &result->attr);
    return status < 0 ? status : store_readlink(r->store, result->attr.ino, &result->value);
}

void refused_link_reply_renamed(struct request *r, int status)
{
    ask_target(r, status, renamed_query);
}
