/* SPDX-License-Identifier: MIT */
#include "fuse/caller/blocking_io.h"

#include "base/memory.h"
#include "fuse/caller/descriptors.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/caller/system_call.h"

struct blocking_inquiry {
    struct inquiry inquiry;
    pid_t thread;
    dev_t device;
    blocking_io_fn *done;
    void *ctx;
    enum blocking_io answer;
};

static bool wants_any(const void *ctx, struct file_id file)
{
    (void)ctx, (void)file;
    return true;
}

/*
 * Another thread may have closed it since the call began. A regular file elsewhere may be ours in
 * disguise, as on overlayfs.
 */
static enum blocking_io check_descriptor(const struct blocking_inquiry *q, int number)
{
    struct descriptors found =
        descriptors_find_at(q->thread, number, (struct file_filter){.wants = wants_any});
    enum blocking_io answer = BLOCKING_UNKNOWN;
    if (found.count > 0 && file_id_may_be_on(found.items[0].file, q->device))
        answer = BLOCKING_YES;
    else if (found.count > 0 && !found.items[0].file.is_regular)
        answer = BLOCKING_NO;
    descriptors_free(&found);
    return answer;
}

static enum blocking_io find_out(const struct blocking_inquiry *q)
{
    const struct system_call call = system_call_read(q->thread);
    if (call.transfer == TRANSFER_DESCRIPTOR)
        return check_descriptor(q, call.descriptor);
    if (call.transfer == TRANSFER_NONE || process_has_exited(q->thread))
        return BLOCKING_NO;
    /* The kernel's own threads have no address space, and may block: an NFS server's do. */
    bool is_ring_worker = call.is_worker && process_phase(q->thread) == PROCESS_LIVES;
    return is_ring_worker ? BLOCKING_NO : BLOCKING_UNKNOWN;
}

static void ask(struct inquiry *inquiry)
{
    struct blocking_inquiry *q = (struct blocking_inquiry *)inquiry;
    q->answer = find_out(q);
}

static void answered(struct inquiry *inquiry, bool known)
{
    const struct blocking_inquiry *q = (struct blocking_inquiry *)inquiry;
    q->done(q->ctx, known ? q->answer : BLOCKING_UNKNOWN);
}

void blocking_io_ask(struct inbox *inbox, uid_t user, pid_t thread, dev_t device,
                     blocking_io_fn *done, void *ctx)
{
    struct blocking_inquiry *q = memory_alloc(sizeof(*q));
    *q = (struct blocking_inquiry){.inquiry = {.ask = ask, .answered = answered},
                                   .thread = thread,
                                   .device = device,
                                   .done = done,
                                   .ctx = ctx};
    inquiry_start(&q->inquiry, inbox, user);
}
