/* SPDX-License-Identifier: MIT */
#include "kernel/watchers.h"

#include <inttypes.h>
#include <string.h>

#include "cluster/event.h"
#include "kernel/request_text.h"
#include "schedule/outcome.h"

enum { MOST_WATCHERS = 16 };

static void (*watchers[MOST_WATCHERS])(const struct kernel_message *message);
static int watcher_count;

void kernel_watch(void (*watcher)(const struct kernel_message *message))
{
    if (watcher_count == MOST_WATCHERS)
        fail("simulator: too many watchers of the kernel");
    watchers[watcher_count++] = watcher;
}

static void trace_step(const struct kernel_message *m)
{
    char text[REQUEST_TEXT_BYTES];
    if (m->step == KERNEL_READ)
        trace(TRACE_REQUESTS, "n%d <- %" PRIu64 " %s", m->node + 1, m->request->unique,
              request_text(m->request, text));
    if (m->step == KERNEL_ANSWERED)
        trace(TRACE_REQUESTS, "n%d -> %" PRIu64 " %s", m->node + 1, m->request->unique,
              m->answer->error ? strerrorname_np(-m->answer->error) : "ok");
}

void watchers_tell(enum kernel_step step, int node, const struct task *sender,
                   const struct fuse_in_header *request, const struct fuse_out_header *answer)
{
    static const char *const verbs[] = {
        [KERNEL_SENT] = "queues", [KERNEL_READ] = "receives", [KERNEL_ANSWERED] = "answers"};
    const struct kernel_message message = {step, node, sender, request, answer};
    trace_step(&message);
    if (step == KERNEL_READ)
        digest(request, request->len);
    if (step == KERNEL_ANSWERED)
        digest(answer, answer->len);
    for (int i = 0; i < watcher_count; i++)
        watchers[i](&message);
    event_raise(node, NULL, verbs[step], kernel_opcode_name(request->opcode));
}
