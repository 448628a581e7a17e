/* SPDX-License-Identifier: MIT */
#include "kernel/device.h"

#include <errno.h>
#include <poll.h>
#include <string.h>

#include "base/number.h"
#include "kernel/notifications.h"
#include "kernel/requests.h"
#include "kernel/watchers.h"
#include "machine/daemon.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum {
    INTERRUPT_BIT = 1,
    HIGHEST_ERRNO = 511,
    /* While both kinds are queued, so many reads take FORGETs, and then so many take requests. */
    FORGET_TURNS = 16,
    REQUEST_TURNS = 8,
};

static struct kernel_mount *mount_of(struct description *description)
{
    return (struct kernel_mount *)description;
}

/* ---- Reading ---- */

static ssize_t deliver(struct kernel_mount *mount, const struct task *sender,
                       const struct fuse_in_header *in, const struct iovec *parts, int count)
{
    size_t done = 0;
    for (int i = 0; i < count && done < in->len; i++) {
        const size_t bytes = min_of(parts[i].iov_len, in->len - done);
        memcpy(parts[i].iov_base, (const char *)in + done, bytes);
        done += bytes;
    }
    if (done < in->len)
        fail("a daemon reads %s with too small a buffer", kernel_opcode_name(in->opcode));
    watchers_tell(KERNEL_READ, mount->node, sender, in, NULL);
    return (ssize_t)done;
}

static ssize_t read_interrupt(struct kernel_mount *mount, const struct iovec *parts, int count)
{
    const struct kernel_request *r =
        list_entry(list_pop_front(&mount->interrupts), struct kernel_request, interrupt_link);
    const uint64_t unique = kernel_request_header(r)->unique;
    const struct {
        struct fuse_in_header header;
        struct fuse_interrupt_in body;
    } in = {{.len = sizeof(in), .opcode = FUSE_INTERRUPT, .unique = unique | INTERRUPT_BIT},
            {unique}};
    return deliver(mount, NULL, &in.header, parts, count);
}

static ssize_t read_forgets(struct kernel_mount *mount, const struct iovec *parts, int count)
{
    const struct fuse_forget_one *first = (const void *)mount->forgets.data;
    const struct fuse_batch_forget_in batch = {
        .count = (uint32_t)(mount->forgets.bytes / sizeof(*first))};
    struct fuse_in_header header = {.unique = kernel_request_next_unique(mount)};
    struct array message = {0};
    header.opcode = batch.count == 1 ? FUSE_FORGET : FUSE_BATCH_FORGET;
    header.nodeid = batch.count == 1 ? first->nodeid : 0;
    array_append(&message, &header, sizeof(header));
    if (batch.count == 1) {
        array_append(&message, &first->nlookup, sizeof(first->nlookup));
    } else {
        array_append(&message, &batch, sizeof(batch));
        array_append(&message, first, mount->forgets.bytes);
    }
    mount->forgets.bytes = 0;
    struct fuse_in_header *in = (void *)message.data;
    in->len = (uint32_t)message.bytes;
    const ssize_t bytes = deliver(mount, NULL, in, parts, count);
    array_free(&message);
    return bytes;
}

static bool is_turn_of_forgets(struct kernel_mount *mount)
{
    if (mount->forgets.bytes == 0)
        return false;
    if (list_is_empty(&mount->queued) || mount->forget_credit-- > 0)
        return true;
    if (mount->forget_credit <= -REQUEST_TURNS)
        mount->forget_credit = FORGET_TURNS;
    return false;
}

static ssize_t read_device(struct description *self, const struct iovec *parts, int count)
{
    struct kernel_mount *mount = mount_of(self);
    fiber_preempt();
    if (mount->is_aborted)
        return -ENODEV;
    if (!list_is_empty(&mount->interrupts))
        return read_interrupt(mount, parts, count);
    if (is_turn_of_forgets(mount))
        return read_forgets(mount, parts, count);
    struct kernel_request *r =
        list_entry(list_pop_front(&mount->queued), struct kernel_request, link);
    if (!r)
        return -EAGAIN;
    r->state = REQUEST_IN_FLIGHT;
    list_push_back(&mount->in_flight, &r->link);
    if (r->is_interrupted)
        kernel_request_queue_interrupt(r);
    return deliver(mount, r->sender, kernel_request_header(r), parts, count);
}

static int poll_device(struct description *self)
{
    const struct kernel_mount *mount = mount_of(self);
    if (mount->is_aborted)
        return POLLERR;
    const bool has_any = !list_is_empty(&mount->queued) || !list_is_empty(&mount->interrupts) ||
                         mount->forgets.bytes > 0;
    return has_any ? POLLIN | POLLOUT : POLLOUT;
}

/* ---- Writing ---- */

static struct kernel_request *find_in_flight(struct kernel_mount *mount, uint64_t unique)
{
    list_for_each_entry (struct kernel_request, r, &mount->in_flight, link)
        if (kernel_request_header(r)->unique == unique)
            return r;
    return NULL;
}

/* EAGAIN asks for the INTERRUPT again. */
static int take_answer_to_interrupt(struct kernel_request *r, const struct fuse_out_header *out)
{
    if (out->error != -EAGAIN)
        return 0;
    if (!r->is_interrupted)
        return -EINVAL;
    kernel_request_queue_interrupt(r);
    return 0;
}

/* May take `message` over. */
static int take_answer(struct kernel_mount *mount, struct array *message)
{
    const struct fuse_out_header *out = (const void *)message->data;
    struct kernel_request *r = find_in_flight(mount, out->unique & ~(uint64_t)INTERRUPT_BIT);
    const bool may_not_know = daemon_current()->is_keeper || (out->unique & INTERRUPT_BIT);
    if (!r && !mount->is_aborted && !may_not_know)
        fail("a request is answered twice");
    if (!r)
        return -ENOENT;
    if (out->unique & INTERRUPT_BIT)
        return take_answer_to_interrupt(r, out);
    if (out->error > 0 || out->error < -HIGHEST_ERRNO || (out->error && out->len != sizeof(*out)))
        fail("the answer to %s is malformed", kernel_opcode_name(kernel_request_header(r)->opcode));
    r->answer = *message;
    *message = (struct array){0};
    watchers_tell(KERNEL_ANSWERED, mount->node, r->sender, kernel_request_header(r), out);
    kernel_request_end(r, out->error ? out->error : (int)(out->len - sizeof(*out)));
    return 0;
}

/* A part at address 0 cannot be read, so the message ends before it. */
static ssize_t write_device(struct description *self, const struct iovec *parts, int count)
{
    struct kernel_mount *mount = mount_of(self);
    struct array message = {0};
    size_t bytes = 0;
    for (int i = 0; i < count; i++) {
        if (parts[i].iov_base && message.bytes == bytes)
            array_append(&message, parts[i].iov_base, parts[i].iov_len);
        bytes += parts[i].iov_len;
    }
    const struct fuse_out_header *out = (const void *)message.data;
    if (message.bytes < sizeof(*out) || out->len != bytes || (out->unique && message.bytes < bytes))
        fail("a daemon writes a malformed message");
    const int status =
        out->unique ? take_answer(mount, &message) : notifications_take(mount, out, message.bytes);
    array_free(&message);
    return status < 0 ? status : (ssize_t)bytes;
}

/* ---- The end ---- */

static void abort_all(struct list *requests)
{
    while (!list_is_empty(requests))
        kernel_request_end(list_entry(list_first(requests), struct kernel_request, link),
                           -ECONNABORTED);
}

void device_abort(struct kernel_mount *mount)
{
    if (mount->is_aborted)
        return;
    trace(TRACE_REQUESTS, "the connection of n%d ends", mount->node + 1);
    mount->is_aborted = true;
    array_free(&mount->forgets);
    abort_all(&mount->in_flight);
    abort_all(&mount->queued);
    fiber_wake(mount);
    description_changed(&mount->description);
}

static void close_device(struct description *self)
{
    device_abort(mount_of(self));
}

const struct description_type device_type = {
    .read = read_device, .write = write_device, .poll = poll_device, .close = close_device};
