/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/recall_exemptions.h"

#include <string.h>

#include "fuse/caller/system_call.h"
#include "store/buffering/buffering.h"

static void go_on(struct request *r, bool is_exempt)
{
    if (is_exempt)
        r->caching.cached_at = 0;
    (is_exempt ? r->buffering.then : r->then)(r);
}

static bool is_about_root(const struct request *r)
{
    return r->opcode != FUSE_LOOKUP &&
           r->buffering.ino ==
               store_get_buffering(r->mount->store, r->buffering.volume).volume.root;
}

/* ---- A name on the way to statfs(2) ---- */

static void find_name(uv_work_t *work)
{
    struct request *r = work->data;
    struct store_attr attr;
    r->status = store_lookup(r->mount->store, r->buffering.ino, r->name, strlen(r->name), &attr);
    if (r->status == 0 && S_ISLNK(attr.mode)) /* a newer one may lead out of the volume */
        r->status = -ELOOP;
}

static void on_name(uv_work_t *work)
{
    struct request *r = work->data;
    r->query.may_wait = false;
    go_on(r, r->status == 0);
}

static void check_name(struct request *r)
{
    r->query.may_wait = true;
    r->query.job = (struct query_job){
        .work.data = r, .lane = QUERY_LANE_NAMES, .run = find_name, .done = on_name};
    query_lanes_submit(&r->mount->requests->query_lanes, &r->query.job);
}

/* ---- The caller ---- */

static void on_call(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    const bool opens = call.kind == SYSTEM_CALL_OTHER && call.may_open && !call.submits;
    if (call.is_statfs && r->opcode == FUSE_LOOKUP)
        check_name(r);
    else
        go_on(r, call.is_statfs || (is_about_root(r) && (opens || call.enters || call.is_df)));
}

void recall_exemptions_decide(struct request *r, request_fn *recall)
{
    const bool walks = r->opcode == FUSE_LOOKUP || r->opcode == FUSE_GETATTR ||
                       r->opcode == FUSE_GETXATTR || r->opcode == FUSE_OPENDIR;
    r->then = recall;
    if (walks && r->caller && !r->handle)
        system_call_ask(r->mount->inbox, r->raw->uid, r->caller, on_call, r);
    else
        recall(r);
}
