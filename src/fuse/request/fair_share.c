/* SPDX-License-Identifier: MIT */
#include "fuse/request/fair_share.h"

#include <errno.h>

#include "base/memory.h"
#include "fuse/caller/blocking_io.h"
#include "fuse/nodeid.h"

/*
 * A thread whose latest request was not covered. It lasts while /proc is read, and then as long as
 * that request waits for an event: the thread's read(2) may turn out to be a later one.
 */
struct sender {
    struct map_link link; /* in mount->requests->senders, by thread id */
    struct mount *mount;
    struct request *request; /* NULL: none is left */
    enum allowance_kind kind;
    request_fn *then;
    bool is_examined;
    bool is_outdated; /* the examination began before `request` came */
};

static struct sender *find(struct mount *m, pid_t thread)
{
    return map_entry(map_find(&m->requests->senders, (uint64_t)thread), struct sender, link);
}

static void forget_request(struct sender *s)
{
    s->request = NULL;
    s->is_outdated = true;
    if (s->is_examined)
        return;
    map_remove(&s->mount->requests->senders, &s->link);
    memory_free(s);
}

static bool take(struct request *r, struct allowance *a, enum allowance_kind kind, size_t amount)
{
    user_allowance_open(a, &r->mount->requests->allowances, r->raw->uid, kind);
    bool covered = user_allowance_covers(a, amount);
    if (covered)
        user_allowance_charge(a, amount);
    return covered;
}

static void refund(struct request *r)
{
    user_allowance_close(&r->slot);
    user_allowance_close(&r->memory);
}

static bool charge(struct request *r, enum allowance_kind kind)
{
    bool covered = kind == ALLOWANCE_TRANSFERS ? take(r, &r->slot, ALLOWANCE_SLOTS, 1) &&
                                                     take(r, &r->memory, kind, r->bytes)
                                               : take(r, &r->slot, kind, 1);
    if (!covered)
        refund(r);
    return covered;
}

static void admit_unknown(struct request *r, request_fn *then)
{
    if (charge(r, ALLOWANCE_UNKNOWN_CALLS))
        then(r);
    else
        request_reply(r, -EAGAIN);
}

static void decide(struct sender *s, enum blocking_io blocking)
{
    struct request *r = s->request;
    request_fn *then = s->then;
    if (blocking != BLOCKING_YES || s->kind != ALLOWANCE_WAITS)
        forget_request(s);
    if (blocking == BLOCKING_YES)
        then(r);
    else if (blocking == BLOCKING_UNKNOWN)
        admit_unknown(r, then);
    else
        request_reply(r, -EAGAIN);
}

static void examine(struct sender *s);

static void on_examined(void *ctx, enum blocking_io blocking)
{
    struct sender *s = ctx;
    struct mount *m = s->mount;
    s->is_examined = false;
    if (!s->request)
        forget_request(s);
    else if (s->is_outdated)
        examine(s);
    else
        decide(s, blocking);
    mount_ran(m);
}

static void examine(struct sender *s)
{
    struct mount *m = s->mount;
    const struct request *r = s->request;
    s->is_examined = true;
    s->is_outdated = false;
    m->running++;
    blocking_io_ask(m->inbox, r->raw->uid, r->caller, m->device, on_examined, s);
}

/*
 * On a descriptor that uses the page cache (ops/new_handle.c), the kernel sends all parts of a
 * blocking call with O_DIRECT at once, like those of an asynchronous one.
 */
static bool may_be_sent_in_parallel(const struct request *r)
{
    return !r->mount->maps_direct && !nodeid_is_own(r->nodeid) && (r->fi.flags & O_DIRECT) &&
           (r->fi.flags & O_ACCMODE) != O_WRONLY;
}

static bool can_examine(const struct request *r)
{
    return r->caller > 0 && !may_be_sent_in_parallel(r) &&
           !(r->raw->uid == 0 && process_is_kernel_worker(r->caller));
}

void fair_share_admit(struct request *r, enum allowance_kind kind, request_fn *then)
{
    struct mount *m = r->mount;
    if (charge(r, kind)) {
        then(r);
        return;
    }
    if (!can_examine(r)) {
        admit_unknown(r, then);
        return;
    }
    struct sender *s = find(m, r->caller);
    if (!s) {
        s = memory_zalloc(sizeof(*s));
        s->mount = m;
        map_insert(&m->requests->senders, (uint64_t)r->caller, &s->link);
    }
    assert(!s->request);
    request_keep_data(r);
    s->request = r;
    s->kind = kind;
    s->then = then;
    if (!s->is_examined)
        examine(s);
}

void fair_share_note_sender(struct mount *m, pid_t thread)
{
    struct sender *s = find(m, thread);
    struct request *r = s ? s->request : NULL;
    if (!r)
        return;
    bool is_idle = s->is_examined || r->wait == REQUEST_WAITS;
    forget_request(s);
    if (is_idle)
        request_reply(r, -EAGAIN);
    else
        r->fi.flags |= O_NONBLOCK; /* it fails instead of waiting for an event */
}

void fair_share_leave(struct request *r)
{
    struct sender *s = find(r->mount, r->caller);
    if (s && s->request == r)
        forget_request(s);
    refund(r);
}
