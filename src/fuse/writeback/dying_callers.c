/* SPDX-License-Identifier: MIT */
#include "fuse/writeback/dying_callers.h"

#include <errno.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/memory.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/caller/inquiry.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/descriptor_match.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/writeback/layer.h"
#include "fuse/writeback/mappers.h"

static void on_poll(struct timer *timer);

static void poll_in(struct mount *m, enum timer_delay delay)
{
    m->writeback->dying_callers.poll.expired = on_poll;
    timer_start(m->timers, &m->writeback->dying_callers.poll, delay);
}

/* A process may have hundreds of files to close, and must not wait again for each. */
static void note_progress(struct mount *m)
{
    m->writeback->dying_callers.awaited_index = store_applied_index(m->store) + 1;
    poll_in(m, TIMER_10_MS);
}

static bool is_overdue(const struct request *r)
{
    return r->mount->writeback->dying_callers.awaited_index >
               store_applied_index(r->mount->store) ||
           clock_mono_us() > r->since_us + stretched(DYING_CALLER_PATIENCE_US);
}

/* ---- Detached requests ---- */

static void resume_waiters(struct timer *timer)
{
    waiters_resume(&map_entry(timer, struct dying_callers, resume)->behind, 0);
}

/* Its caller may still use the handle, which a RELEASE would free. */
static void on_detached_end(struct request *r)
{
    struct dying_callers *e = &r->mount->writeback->dying_callers;
    count_down(e->detached);
    e->resume.expired = resume_waiters;
    timer_start(r->mount->timers, &e->resume, TIMER_NOW);
}

static void detach(struct request *r, int status)
{
    debug_assert(!r->cleanup);
    r->cleanup = on_detached_end;
    r->mount->writeback->dying_callers.detached++;
    request_detach(r, status);
}

bool dying_callers_hold_lock(struct request *r)
{
    struct mount *m = r->mount;
    if (m->writeback->dying_callers.detached == 0)
        return false;
    list_for_each_entry (const struct request, earlier, &m->requests->watchdog.live, in_watchdog) {
        if (earlier == r)
            break;
        if (request_is_detached(earlier) && earlier->handle->inode == r->handle->inode) {
            request_park(r, &m->writeback->dying_callers.behind, flow_retry);
            return true;
        }
    }
    return false;
}

bool dying_callers_awaits_handle(const struct handle *handle)
{
    const struct mount *m = handle->mount;
    if (m->writeback->dying_callers.detached == 0)
        return false;
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (request_is_detached(r) && r->handle == handle && r->opcode != FUSE_RELEASE)
            return true;
    return false;
}

static void resume_release(struct waiter *waiter, int status)
{
    (void)status;
    struct request *r = map_entry(waiter, struct request, waiter);
    if (dying_callers_awaits_handle(r->handle))
        waiters_add(&r->mount->writeback->dying_callers.behind, waiter);
    else
        flow_resume(r);
}

/* It is not parked, since it must not time out. Unanswered, it would take a slot from writeback. */
void dying_callers_delay_release(struct request *r)
{
    r->handle->released = true;
    handle_record(r->handle);
    detach(r, 0);
    r->waiter.resume = resume_release;
    waiters_add(&r->mount->writeback->dying_callers.behind, &r->waiter);
}

/* ---- Writeback and AIO, whose process is not their waiting caller ---- */

/* A handle that may have caused such a request, or whose close(2) would wait for it. */
struct suspect {
    uint64_t handle_id;
    struct shared_handle handle;
    pid_t submitter; /* of AIO, by its process; 0: the handle's file is in writeback */
    bool may_map;
    bool has_ending_user; /* the answer */
    struct array guards;  /* of those users' stores (failed_pages.h) */
};

/* A lock that this node holds. */
struct held_lock {
    uint64_t ino;
    struct shared_handle handle;
    struct release_order holders;
};

struct search {
    struct inquiry inquiry;
    struct mount *mount;
    bool has_leader;
    struct array suspects;
    struct array locks;
    struct process_table *table; /* while it asks */
};

static struct suspect *suspects_of(const struct search *s)
{
    return (void *)s->suspects.data;
}

static size_t count_suspects(const struct search *s)
{
    return s->suspects.bytes / sizeof(struct suspect);
}

static bool is_wanted(const void *search, struct file_id file)
{
    const struct search *s = search;
    array_for_each (const struct held_lock, lock, &s->locks)
        if (descriptor_match_is_file(&lock->handle, file))
            return true;
    array_for_each (const struct suspect, c, &s->suspects)
        if (descriptor_match_is_file(&c->handle, file))
            return true;
    return false;
}

/* A worker that is killed with its parent may be an orphan already, but is still in its session. */
static bool is_left_in_session(struct process_table *t, pid_t process,
                               const struct shared_handle *locked,
                               const struct release_order *holders)
{
    return holders->session && process_table_session(t, process) == holders->session &&
           !process_table_lives(t, holders->locker) && !process_table_lives(t, locked->opener);
}

enum answer dying_callers_works_under(struct process_table *t, pid_t process,
                                      const struct shared_handle *locked,
                                      const struct release_order *holders)
{
    enum answer answer = ANSWER_NO;
    for (int i = 0; answer != ANSWER_YES && process && i < PROCESS_MAX_GENERATIONS; i++) {
        if (process == holders->locker || process == locked->opener ||
            is_left_in_session(t, process, locked, holders))
            return ANSWER_YES;
        const pid_t thread = process_table_live_thread(t, process);
        answer = answer_or(answer, descriptor_match_find(t, locked, thread, DESCRIPTORS_ALL));
        process = process_table_parent(t, process);
    }
    return answer;
}

static void add_guards(const struct search *s, pid_t process, struct array *guards)
{
    array_for_each (const struct held_lock, lock, &s->locks)
        if (dying_callers_works_under(s->table, process, &lock->handle, &lock->holders) ==
            ANSWER_YES)
            array_append(guards, &lock->ino, sizeof(lock->ino));
}

/* A process gives its mappings up before its descriptors. */
static void examine(void *ctx, pid_t process)
{
    const struct search *s = ctx;
    const int64_t end = process_table_fact(s->table, process, FACT_END);
    if (end == PROCESS_NOT_ENDING || (end == PROCESS_ENDS_ITSELF && s->has_leader))
        return;
    array_for_each (struct suspect, c, &s->suspects) {
        if (c->submitter) {
            c->has_ending_user |= c->submitter == process && end == PROCESS_IS_KILLED;
        } else if (c->handle.opener == process ||
                   descriptor_match_find(s->table, &c->handle, process, DESCRIPTORS_ALL) ==
                       ANSWER_YES) {
            c->has_ending_user |= c->may_map || end == PROCESS_IS_KILLED;
            if (c->may_map)
                add_guards(s, process, &c->guards);
        }
    }
}

static void ask(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    s->table = process_table_new((struct file_filter){is_wanted, s});
    process_source_list(examine, s);
    process_table_free(s->table);
}

static void destroy(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    for (size_t i = 0; i < count_suspects(s); i++)
        array_free(&suspects_of(s)[i].guards);
    array_free(&s->suspects);
    array_free(&s->locks);
}

static bool is_cancellable_write(const struct request *r)
{
    return r->opcode == FUSE_WRITE && (r->fi.writepage || (r->fi.flags & O_DIRECT)) &&
           (r->wait == REQUEST_CHANGES || r->wait == REQUEST_PAUSED || r->wait == REQUEST_PARKED);
}

/* A killed process's other threads are gone by the time that its last one waits for AIO. */
static pid_t submitter_of(const struct request *r)
{
    if (r->fi.writepage)
        return 0;
    const pid_t process = process_id(r->caller);
    return process ? process : handle_opener(r->handle);
}

static bool is_suspected_of(const struct suspect *c, const struct request *r)
{
    const struct handle *h = handle_find(r->mount, c->handle_id);
    if (!h)
        return false;
    if (r->fi.writepage)
        return !c->submitter && h->inode == r->handle->inode;
    return h == r->handle && c->submitter && c->submitter == submitter_of(r);
}

static struct request *find_to_end(const struct search *s, const struct suspect *c)
{
    list_for_each_entry (struct request, r, &s->mount->requests->watchdog.live, in_watchdog)
        if (is_cancellable_write(r) && is_suspected_of(c, r) &&
            (!r->fi.writepage || failed_pages_has_room(r)))
            return r;
    return NULL;
}

/* The handles of a file share its pages. */
static void acknowledge(const struct search *s, struct request *r)
{
    struct array guards = {0};
    for (size_t i = 0; i < count_suspects(s); i++) {
        const struct suspect *c = &suspects_of(s)[i];
        if (c->guards.bytes && is_suspected_of(c, r))
            array_append(&guards, c->guards.data, c->guards.bytes);
    }
    failed_pages_acknowledge(r, (const void *)guards.data, guards.bytes / sizeof(uint64_t));
    array_free(&guards);
}

/* Ending one request may end or resume others, so each search restarts at the head. */
static void on_searched(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    struct mount *m = s->mount;
    m->writeback->dying_callers.is_searching = false;
    for (size_t i = 0; known && i < count_suspects(s); i++) {
        const struct suspect *c = &suspects_of(s)[i];
        for (struct request *r; c->has_ending_user && (r = find_to_end(s, c));) {
            note_progress(m);
            if (r->fi.writepage)
                acknowledge(s, r);
            else
                request_cancel(r);
        }
    }
    mount_ran(m);
}

static void add_suspect(struct search *s, const struct handle *h, pid_t submitter)
{
    for (size_t i = 0; i < count_suspects(s); i++)
        if (suspects_of(s)[i].handle_id == h->id.key && suspects_of(s)[i].submitter == submitter)
            return;
    struct suspect c = {.handle_id = h->id.key,
                        .handle = descriptor_search_describe(h),
                        .submitter = submitter,
                        .may_map = mappers_may_use(h)};
    if (!c.handle.opener) /* of a reader, only the thread is recorded */
        c.handle.opener = process_id(h->opener);
    array_append(&s->suspects, &c, sizeof(c));
}

static void add_locks(struct search *s)
{
    map_for_each (link, &s->mount->files->inodes)
        for (const struct lock_owner *o =
                 lock_first_owner(&map_entry(link, struct inode, link)->lock);
             o; o = o->next)
            if (o->replicated)
                *(struct held_lock *)array_extend(&s->locks, sizeof(struct held_lock)) =
                    (struct held_lock){link->key, descriptor_search_describe(o->handle),
                                       o->holders};
}

static void start_search(struct mount *m)
{
    struct search *s = memory_alloc(sizeof(*s));
    *s = (struct search){.inquiry = {.ask = ask, .answered = on_searched, .destroy = destroy},
                         .mount = m,
                         .has_leader = m->backend->has_leader(m->backend->ctx)};
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog) {
        if (!is_cancellable_write(r) || !is_overdue(r))
            continue;
        const pid_t submitter = submitter_of(r);
        if (submitter)
            add_suspect(s, r->handle, submitter);
        list_for_each_entry (const struct handle, h, &r->handle->inode->handles, of_inode)
            if (r->fi.writepage && !h->released)
                add_suspect(s, h, 0);
    }
    add_locks(s);
    m->writeback->dying_callers.is_searching = true;
    m->running++;
    inquiry_start(&s->inquiry, m->inbox, INQUIRY_FOR_SURVIVORS);
}

/* ---- Watching ---- */

/* In any other state, a fatal signal ends a lock call. */
static bool is_detachable(const struct request *r)
{
    const bool is_lock_call =
        r->opcode == FUSE_SETLK || r->opcode == FUSE_SETLKW || r->opcode == FUSE_GETLK;
    return !request_is_detached(r) && r->caller &&
           (r->opcode == FUSE_FLUSH || (is_lock_call && r->wait == REQUEST_RUNS));
}

static bool has_ending_caller(const struct request *r)
{
    const struct backend *backend = r->mount->backend;
    return caller_is_dying(r->caller) ||
           (!backend->has_leader(backend->ctx) && process_phase(r->caller) == PROCESS_EXITS);
}

/* A request that a signal could end now may need this timer at its next step. */
static bool is_watched(const struct request *r)
{
    return r->writeback.is_watched_for_exit && !request_is_detached(r) && r->wait != REQUEST_WAITS;
}

static void on_poll(struct timer *timer)
{
    debug_assert_thread("loop");
    struct mount *m = map_entry(timer, struct writeback_layer, dying_callers.poll)->mount;
    bool has_watched = false, has_overdue_writes = false;
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog) {
        if (!is_watched(r))
            continue;
        has_watched = true;
        if (!is_overdue(r))
            continue;
        has_overdue_writes |= is_cancellable_write(r);
        if (is_detachable(r) && has_ending_caller(r)) {
            detach(r, -EINTR);
            note_progress(m);
        }
    }
    if (has_overdue_writes && !m->writeback->dying_callers.is_searching && !m->intake.paused &&
        !m->leaving)
        start_search(m);
    if (has_watched && !timer_runs(timer))
        poll_in(m, has_overdue_writes ? TIMER_1_S : TIMER_250_MS);
}

void dying_callers_watch(struct request *r)
{
    r->writeback.is_watched_for_exit = true;
    if (!timer_runs(&r->mount->writeback->dying_callers.poll))
        poll_in(r->mount, TIMER_250_MS);
}
