/* SPDX-License-Identifier: MIT */
#include "fuse/special/special_pages.h"

#include <errno.h>

#include "base/memory.h"
#include "fuse/caller/system_call.h"
#include "fuse/special/special.h"

/* In whole pages, because a short read would shrink the file. */
static void reply(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    if (call.kind != SYSTEM_CALL_NONE) {
        request_reply(r, -EINVAL);
        return;
    }
    r->out = memory_zalloc(r->bytes);
    r->result.bytes = r->bytes;
    special_read(r->handle, r->offset, r->bytes, r->out);
    request_reply_data(r);
}

void special_pages_read(struct request *r)
{
    system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, reply, r);
}
