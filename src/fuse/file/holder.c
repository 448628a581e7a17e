/* SPDX-License-Identifier: MIT */
#include "fuse/file/holder.h"

#include <errno.h>
#include <linux/fuse.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/handle.h"

/*
 * After closing a new file, only low descriptors are searched, which shells redirect to: to search
 * all would make close(2) cost what is open. A truncation is worth that cost: a value is at stake.
 */
enum { LOW_DESCRIPTORS = 32 };

static bool is_held(const struct handle *h)
{
    return h->deferred || rewrite_has_turn(h->rewriter.state);
}

static bool looks_alike(const struct handle *a, const struct handle *b)
{
    return a != b && a->opened && ((a->flags ^ b->flags) & (O_ACCMODE | O_APPEND)) == 0;
}

static enum request_holder to_holder(int found, enum request_holder otherwise)
{
    return found < 0 ? otherwise : found ? HOLDER_YES : HOLDER_NO;
}

/* A search of /proc, on a thread. */
struct search {
    uv_work_t work;
    struct request *request;
    request_fn *then;
    pid_t opener;
    struct caller_descriptor descriptor;
};

static void on_searched(uv_work_t *work, int status)
{
    (void)status;
    struct search s = *(struct search *)work->data;
    memory_free(work->data);
    s.then(s.request);
}

static void start_search(struct search search, uv_work_cb run)
{
    struct search *s = memory_alloc(sizeof(*s));
    *s = search;
    s->work.data = s;
    uv_queue_work(s->request->mount->loop, &s->work, run, on_searched);
}

/* ---- Any request ---- */

/* The caller's descriptors that /proc cannot tell from those of `held`. */
static unsigned count_lookalikes(const struct request *r, const struct handle *held)
{
    unsigned count = 0;
    list_for_each_entry (struct handle, h, &held->inode->handles, of_inode)
        count += looks_alike(h, held) && !is_held(h) && (h == r->handle || h->opener == r->caller);
    return count;
}

static void search_caller(uv_work_t *work)
{
    struct search *s = work->data;
    struct request *r = s->request;
    r->holder = to_holder(caller_has_descriptor(r->caller, &s->descriptor), r->holder);
    if (r->holder == HOLDER_YES && s->opener != r->caller &&
        process_id(r->caller) == process_id(s->opener))
        r->holder = HOLDER_SIBLING;
}

bool holder_ask(struct request *r, const struct inode *inode, request_fn *again)
{
    const struct handle *held = NULL;
    bool opener = false;
    if (r->holder != HOLDER_UNKNOWN)
        return false;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        if (!is_held(h))
            continue;
        bool own = r->caller && h->opener == r->caller;
        bool writer = r->fi.lock_owner && r->fi.lock_owner == h->rewriter.files;
        /* An unknown caller's OPEN passes: its READ tells who it is. */
        bool unknown = !r->caller && r->opcode == FUSE_OPEN && !(r->fi.flags & O_TRUNC);
        if (h == r->handle || (own && !h->flushed) || (!r->caller && writer) || unknown) {
            r->holder = HOLDER_YES;
            return false;
        }
        held = h->opened && !opener ? h : held;
        opener = opener || own;
    }
    r->holder = opener ? HOLDER_YES : HOLDER_NO; /* unless /proc knows better */
    if (!held || !r->caller)
        return false;
    const struct caller_descriptor like = {.nodeid = held->nodeid,
                                           .flags = held->flags,
                                           .lookalikes = count_lookalikes(r, held),
                                           .among = UINT_MAX};
    start_search(
        (struct search){.request = r, .then = again, .opener = held->opener, .descriptor = like},
        search_caller);
    return true;
}

/* ---- FLUSH ---- */

static void search_remaining(uv_work_t *work)
{
    struct search *s = work->data;
    struct request *r = s->request;
    int found = caller_has_descriptor(r->caller, &s->descriptor);
    if (found == 0 && s->opener != r->caller) {
        /* A child closes what it has inherited, whatever number that has in its parent. */
        if (process_id(r->caller) != process_id(s->opener))
            s->descriptor.among = UINT_MAX;
        found = caller_has_descriptor(s->opener, &s->descriptor) == 1;
    }
    r->holder = to_holder(found, HOLDER_UNKNOWN);
}

void holder_ask_after_close(struct request *r, request_fn *then)
{
    const struct handle *handle = r->handle;
    list_for_each_entry (struct handle, h, &handle->inode->handles, of_inode) {
        if (looks_alike(h, handle) && !h->flushed && r->caller && h->opener == r->caller) {
            r->holder = HOLDER_NO; /* /proc would take that one for this */
            then(r);
            return;
        }
    }
    bool creates = deferred_shows(r->mount, handle_ino(handle), &(struct store_attr){0});
    const struct caller_descriptor like = {.nodeid = handle->nodeid,
                                           .flags = handle->flags,
                                           .at_start = true,
                                           .among = creates ? LOW_DESCRIPTORS : UINT_MAX};
    /* The loop itself looks at standard output: by way of a thread, `echo` takes 7 % longer. */
    if (caller_has_as(r->caller, STDOUT_FILENO, &like)) {
        r->holder = HOLDER_YES;
        then(r);
        return;
    }
    start_search(
        (struct search){.request = r, .then = then, .opener = handle->opener, .descriptor = like},
        search_remaining);
}
