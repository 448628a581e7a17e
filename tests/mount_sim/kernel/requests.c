/* SPDX-License-Identifier: MIT */
#include "kernel/requests.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "kernel/signals.h"
#include "kernel/watchers.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

/* The lowest bit marks an INTERRUPT. */
enum { UNIQUE_STEP = 2 };

struct kernel_request *kernel_request_new(struct kernel_mount *mount, uint32_t opcode,
                                          uint64_t nodeid)
{
    struct kernel_request *r = memory_zalloc(sizeof(*r));
    const struct fuse_in_header header = {.opcode = opcode, .nodeid = nodeid};
    r->mount = mount;
    kernel_request_add(r, &header, sizeof(header));
    return r;
}

void kernel_request_add(struct kernel_request *r, const void *data, size_t bytes)
{
    array_append(&r->message, data, bytes);
    kernel_request_header(r)->len = (uint32_t)r->message.bytes;
}

void kernel_request_add_name(struct kernel_request *r, const char *name)
{
    kernel_request_add(r, name, strlen(name) + 1);
}

static void free_request(struct kernel_request *r)
{
    array_free(&r->message);
    array_free(&r->answer);
    memory_free(r);
}

uint64_t kernel_request_next_unique(struct kernel_mount *mount)
{
    mount->last_unique += UNIQUE_STEP;
    return mount->last_unique;
}

void kernel_request_end(struct kernel_request *r, int status)
{
    list_unlink(&r->link);
    list_unlink(&r->interrupt_link);
    r->state = REQUEST_ENDED;
    r->status = status;
    if (r->sender) {
        r->sender->answered_us = clock_us;
        fiber_wake(r->sender);
        return;
    }
    r->ended(r);
    free_request(r);
}

void kernel_request_send(struct kernel_request *r)
{
    struct kernel_mount *mount = r->mount;
    if (mount->is_aborted) {
        kernel_request_end(r, -ENOTCONN);
        return;
    }
    kernel_request_header(r)->unique = kernel_request_next_unique(mount);
    list_push_back(&mount->queued, &r->link);
    watchers_tell(KERNEL_SENT, mount->node, r->sender, kernel_request_header(r), NULL);
    description_changed(&mount->description);
}

void kernel_request_queue_interrupt(struct kernel_request *r)
{
    if (list_is_linked(&r->interrupt_link))
        return;
    list_push_back(&r->mount->interrupts, &r->interrupt_link);
    description_changed(&r->mount->description);
}

void kernel_request_forget(struct kernel_mount *mount, uint64_t nodeid, uint64_t lookups)
{
    const struct fuse_forget_one forget = {.nodeid = nodeid, .nlookup = lookups};
    if (mount->is_aborted)
        return;
    array_append(&mount->forgets, &forget, sizeof(forget));
    description_changed(&mount->description);
}

static void await_answer(struct task *t, struct kernel_request *r)
{
    const bool can_be_taken_back = kernel_request_header(r)->opcode != FUSE_FLUSH;
    if (signals_are_fatal(t))
        fiber_preempt(); /* the daemon may read it before its sender looks at the signal */
    while (r->state != REQUEST_ENDED) {
        if (!r->is_interrupted && signals_are_pending(t)) {
            r->is_interrupted = true;
            if (r->state == REQUEST_IN_FLIGHT)
                kernel_request_queue_interrupt(r);
        }
        if (r->state == REQUEST_QUEUED && can_be_taken_back && signals_are_fatal(t))
            kernel_request_end(r, -EINTR);
        else
            signals_wait(t, NEVER);
    }
}

int kernel_request_call_for_data(struct task *t, struct kernel_request *r, void *out, size_t bytes)
{
    struct fuse_in_header *header = kernel_request_header(r);
    header->pid = (uint32_t)task_visible_id(t, t->id);
    header->uid = t->process->user;
    header->gid = t->process->group;
    r->sender = t;
    while (!r->mount->is_initialized && !r->mount->is_aborted)
        fiber_wait(r->mount, NEVER);
    kernel_request_send(r);
    await_answer(t, r);
    const int status = r->status;
    if (status > 0 && (size_t)status > bytes)
        fail("the answer to %s is too long", kernel_opcode_name(header->opcode));
    if (status > 0)
        memcpy(out, kernel_request_result(r), (size_t)status);
    free_request(r);
    return status;
}

int kernel_request_call(struct task *t, struct kernel_request *r, void *out, size_t bytes)
{
    const uint32_t opcode = kernel_request_header(r)->opcode;
    const int status = kernel_request_call_for_data(t, r, out, bytes);
    if (status >= 0 && (size_t)status != bytes)
        fail("the answer to %s is too short", kernel_opcode_name(opcode));
    return status < 0 ? status : 0;
}
