/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/held_requests.h"

#include <errno.h>
#include <linux/fuse.h>

#include "fuse/caller/process.h"
#include "fuse/channel.h"
#include "fuse/mount_state.h"
#include "fuse/request/hooks.h"
#include "fuse/request/reply_threads.h"

enum { ANSWERED = 0 }; /* in place of an opcode */

static void on_poll(struct timer *timer)
{
    held_requests_serve(map_entry(timer, struct held_requests, poll)->mount);
}

void held_requests_add(struct mount *m, const struct fuse_in_header *in)
{
    struct held_requests *held = m->held_requests;
    const struct handover_request record = {0};
    handover_add(&held->queue, HANDOVER_REQUEST, record);
    handover_add_data(&held->queue, in, in->len);
    held->poll.expired = on_poll;
    if (!timer_runs(&held->poll))
        timer_start(m->timers, &held->poll, TIMER_10_MS);
}

static struct fuse_in_header *find(struct mount *m, uint64_t unique)
{
    struct handover_request record;
    handover_for_each (cursor, &m->held_requests->queue, HANDOVER_REQUEST, record)
        if (((const struct fuse_in_header *)(const void *)cursor.data)->unique == unique)
            return (void *)cursor.data;
    return NULL;
}

bool held_requests_interrupt(struct mount *m, const struct fuse_in_header *interrupt)
{
    struct fuse_in_header *in =
        find(m, ((const struct fuse_interrupt_in *)(interrupt + 1))->unique);
    if (!in)
        return false;
    if (!caller_is_dying((pid_t)in->pid)) {
        held_requests_add(m, interrupt);
        return true;
    }
    reply_threads_note(m, in);
    reply_threads_answer(m, in, -EINTR);
    in->opcode = ANSWERED;
    return true;
}

void held_requests_serve(struct mount *m)
{
    struct handover queue = m->held_requests->queue;
    struct handover_request record;
    m->held_requests->queue = (struct handover){0};
    timer_stop(&m->held_requests->poll);
    handover_for_each (cursor, &queue, HANDOVER_REQUEST, record) {
        struct fuse_in_header *in = (void *)cursor.data;
        if (m->intake.open && in->opcode != ANSWERED && m->hooks->admit(m, in))
            channel_serve(m, in, cursor.data_bytes);
    }
    handover_free(&queue);
}
