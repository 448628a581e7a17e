/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/descriptor_search.h"

#include <linux/fuse.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/file/handle.h"
#include "fuse/rewrite/deferred_index.h"
#include "fuse/rewrite/descriptor_match.h"

static bool is_held(const struct handle *h)
{
    return h->rewrite.deferred || rewrite_has_turn(h->rewrite.rewriter.state);
}

/* Whether it is another handle of which a process can have a descriptor. */
static bool is_open_beside(const struct handle *h, const struct handle *other)
{
    return h != other && h->opened && !h->released;
}

static bool has_same_access(const struct handle *h, const struct handle *other)
{
    return is_open_beside(h, other) && ((h->flags ^ other->flags) & O_ACCMODE) == 0;
}

static bool looks_alike(const struct handle *h, const struct handle *held)
{
    return has_same_access(h, held) && ((h->flags ^ held->flags) & O_APPEND) == 0 && !is_held(h);
}

static bool is_in_opening_process(const struct handle *h, pid_t thread)
{
    return thread && (thread == h->opener ||
                      (h->opening_process && process_id(thread) == h->opening_process));
}

struct shared_handle descriptor_search_describe(const struct handle *h)
{
    return (struct shared_handle){.device = h->mount->device,
                                  .nodeid = h->nodeid,
                                  .ino = handle_st_ino(h),
                                  .flags = h->flags,
                                  .is_kept = !h->rewrite.closed_by_opener,
                                  .opener = h->opening_process};
}

struct search {
    struct inquiry inquiry;
    struct request *request;
    request_fn *then;
    pid_t caller;
    struct shared_handle handle;
    enum request_holder answer; /* HOLDER_UNKNOWN leaves the request's as it is */

    /* Any request's. */
    uint64_t handle_id;
    uint64_t opened_us;
    pid_t writer;
    pid_t cleared; /* state.h */
    bool is_sibling;

    /* FLUSH's. */
    uint32_t write_opens; /* the inode's, when the lookalikes were listed */
};

static void destroy_search(struct inquiry *inquiry)
{
    memory_free(((struct search *)inquiry)->handle.lookalikes);
}

static void on_searched(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    struct handle *handle = handle_find(s->request->mount, s->handle_id);
    if (known && handle)
        handle->rewrite.cleared = s->cleared;
    if (known && s->answer != HOLDER_UNKNOWN)
        s->request->holder = s->answer;
    s->then(s->request);
}

static struct search *new_search(struct request *r, const struct handle *h, request_fn *then,
                                 void (*ask)(struct inquiry *inquiry))
{
    struct search *s = memory_alloc(sizeof(*s));
    *s =
        (struct search){.inquiry = {.ask = ask, .answered = on_searched, .destroy = destroy_search},
                        .request = r,
                        .then = then,
                        .caller = r->caller,
                        .handle = descriptor_search_describe(h),
                        .handle_id = h->id.key,
                        .opened_us = h->opened_us,
                        .writer = h->rewrite.rewriter.thread,
                        .cleared = h->rewrite.cleared};
    return s;
}

static void start_search(struct search *s)
{
    const struct request *r = s->request;
    inquiry_start(&s->inquiry, r->mount->inbox, r->raw->uid);
}

/* ---- Any request ---- */

/* A process that was there before the open(2) can have got it only over a socket. */
static bool is_likely(struct process_table *t, const struct search *s, pid_t process)
{
    return process == s->handle.opener || process == process_table_id(t, s->writer) ||
           process_table_is_younger(t, process, s->opened_us);
}

/* *extent says how much was searched. */
static bool find(struct process_table *t, const struct search *s, pid_t thread,
                 enum descriptors_range range, enum descriptors_extent *extent)
{
    *extent = process_table_descriptors(t, thread, range)->extent;
    return descriptor_match_find(t, &s->handle, thread, range) == ANSWER_YES;
}

static void search_caller(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    struct process_table *t = descriptor_match_table(&s->handle);
    const pid_t process = process_table_id(t, s->caller);
    enum descriptors_extent extent;
    bool found = find(t, s, s->caller, DESCRIPTORS_ENDS, &extent);
    if (!found && extent == DESCRIPTORS_PARTIAL && process != s->cleared &&
        is_likely(t, s, process)) {
        found = find(t, s, s->caller, DESCRIPTORS_ALL, &extent);
        s->cleared = found ? s->cleared : process;
    }
    if (found)
        s->answer = s->is_sibling ? HOLDER_SIBLING : HOLDER_YES;
    else if (extent != DESCRIPTORS_HIDDEN)
        s->answer = HOLDER_NO;
    process_table_free(t);
}

static void add_lookalikes(struct shared_handle *shared, const struct request *r,
                           const struct handle *held,
                           bool (*counts)(const struct handle *h, const struct handle *held))
{
    struct array all = {0};
    list_for_each_entry (struct handle, h, &held->inode->handles, of_inode)
        if (counts(h, held))
            *(struct lookalike *)array_extend(&all, sizeof(struct lookalike)) =
                (struct lookalike){.opener = h->opening_process, .is_callers = h == r->handle};
    shared->lookalikes = (struct lookalike *)(void *)all.data;
    shared->lookalike_count = all.bytes / sizeof(struct lookalike);
}

bool descriptor_search_hold(struct request *r, const struct inode *inode)
{
    const struct handle *held = NULL;
    bool opener = false;
    if (r->holder != HOLDER_UNKNOWN)
        return false;
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        if (!is_held(h))
            continue;
        bool own = r->caller && h->opener == r->caller;
        bool writer = r->fi.lock_owner && r->fi.lock_owner == h->rewrite.rewriter.files;
        /* An unknown caller's OPEN passes: its READ identifies it. */
        bool unknown = !r->caller && r->opcode == FUSE_OPEN && !(r->fi.flags & O_TRUNC);
        if (h == r->handle || (own && !h->rewrite.closed_by_opener) || (!r->caller && writer) ||
            unknown) {
            r->holder = HOLDER_YES;
            return false;
        }
        if (h->opened && !opener && (own || !held || !is_in_opening_process(held, r->caller)))
            held = h; /* the one that the caller is likeliest to have */
        opener = opener || own;
    }
    r->holder = opener ? HOLDER_YES : HOLDER_NO; /* unless /proc knows better */
    if (!held || !r->caller)
        return false;
    bool is_sibling = held->opener != r->caller && is_in_opening_process(held, r->caller);
    if (is_sibling && !held->rewrite.closed_by_opener) {
        r->holder = HOLDER_SIBLING;
        return false;
    }
    struct search *s = new_search(r, held, flow_retry, search_caller);
    s->is_sibling = is_sibling;
    add_lookalikes(&s->handle, r, held, looks_alike);
    start_search(s);
    return true;
}

/* ---- FLUSH ---- */

bool descriptor_search_may_be_opener(const struct handle *handle, pid_t caller)
{
    return !handle->opening_process || !caller || is_in_opening_process(handle, caller);
}

void descriptor_search_note_close(struct handle *handle, pid_t caller)
{
    bool matters = handle->rewrite.deferred || rewrite_is_active(handle->rewrite.rewriter.state);
    handle->flushed = true;
    if (handle->rewrite.deferred)
        deferred_index_note_close(handle, caller);
    handle->rewrite.closed_by_opener = handle->rewrite.closed_by_opener || !matters ||
                                       descriptor_search_may_be_opener(handle, caller);
}

static void search_remaining(struct inquiry *inquiry)
{
    static constexpr enum request_holder holders[] = {
        [ANSWER_NO] = HOLDER_NO, [ANSWER_UNKNOWN] = HOLDER_UNKNOWN, [ANSWER_YES] = HOLDER_YES};
    struct search *s = (struct search *)inquiry;
    struct process_table *t = descriptor_match_table(&s->handle);
    s->answer = holders[descriptor_match_remains(t, &s->handle, s->caller)];
    process_table_free(t);
}

/* A descriptor that was found may be of a handle that has been opened meanwhile. */
static void on_searched_remaining(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    const struct handle *handle = s->request->handle;
    on_searched(inquiry, known && s->write_opens == handle->inode->write_opens);
}

/*
 * The loop itself looks at standard output: by way of a thread, `echo` takes 7 % longer. It learns
 * only that this writes to the file, which is enough if no other handle does.
 */
static bool is_standard_output(const struct request *r)
{
    const struct shared_handle shared = descriptor_search_describe(r->handle);
    struct file_id file;
    list_for_each_entry (const struct handle, h, &r->handle->inode->handles, of_inode)
        if (is_open_beside(h, r->handle) && handle_writes(h))
            return false;
    return descriptors_probe(r->caller, STDOUT_FILENO, &file) &&
           descriptor_match_is_file(&shared, file) && descriptors_writes(r->caller, STDOUT_FILENO);
}

void descriptor_search_after_close(struct request *r)
{
    const struct handle *handle = r->handle;
    r->holder = is_standard_output(r) ? HOLDER_YES : HOLDER_UNKNOWN;
    if (r->holder != HOLDER_UNKNOWN || !r->caller) {
        flow_resume(r);
        return;
    }
    struct search *s = new_search(r, handle, flow_resume, search_remaining);
    s->inquiry.answered = on_searched_remaining;
    s->write_opens = handle->inode->write_opens;
    add_lookalikes(&s->handle, r, handle, has_same_access); /* fcntl(2) may change O_APPEND */
    start_search(s);
}
