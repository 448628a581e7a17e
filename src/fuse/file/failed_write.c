/* SPDX-License-Identifier: MIT */
#include "fuse/file/failed_write.h"

#include "fuse/caller/system_call.h"
#include "fuse/file/handle.h"

enum { NO_VERSION = 1 }; /* the index of the cluster's first entry, which writes no file */

static void note_outcome(struct request *r)
{
    if (r->status < 0)
        r->handle->inode->write_error = r->status;
}

void failed_write_watch(struct request *r)
{
    struct inode *inode = r->handle->inode;
    if (r->fi.writepage)
        return;
    if (inode->write_end && r->offset != inode->write_end) /* else it may be a write's next part */
        inode->write_error = 0;
    inode->write_end = r->offset + r->bytes;
    r->cleanup = note_outcome;
}

/* The version of the content if the kernel has seen all of its changes, else NO_VERSION. */
static uint64_t version_known_to_kernel(const struct handle *handle)
{
    uint64_t opened = handle->opened_version, changed = handle->inode->changed_version;
    uint64_t latest = changed > opened ? changed : opened;
    return latest == 0 || handle->inode->remote_version > opened ? NO_VERSION : latest;
}

static void on_system_call(void *ctx, struct system_call call)
{
    struct truncation_doubt *doubt = ctx;
    struct request *r = doubt->request;
    if (call.kind == SYSTEM_CALL_UNKNOWN) /* it stays in doubt, should it be handed over */
        doubt->if_version = version_known_to_kernel(r->handle);
    else
        r->handle->inode->write_error = 0;
    if (call.kind == SYSTEM_CALL_UNKNOWN || call.kind == SYSTEM_CALL_FTRUNCATE)
        flow_resume(r);
    else
        request_reply(r, doubt->write_error);
}

void failed_write_check(struct request *r, struct truncation_doubt *doubt)
{
    struct inode *inode = r->handle->inode;
    if (inode->write_error == 0 || r->replays) {
        flow_resume(r);
        return;
    }
    *doubt = (struct truncation_doubt){.request = r, .write_error = inode->write_error};
    system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_system_call, doubt);
}

int failed_write_settle(const struct truncation_doubt *doubt, uint64_t size_bytes, int status,
                        const struct store_result *result)
{
    if (!doubt->if_version || status == REWRITES_QUEUED || status == -EROFS)
        return status;
    doubt->request->handle->inode->write_error = 0;
    /* A command whose condition is false changes nothing, and succeeds. */
    return status == 0 && result->attr.size_bytes != size_bytes ? doubt->write_error : status;
}
