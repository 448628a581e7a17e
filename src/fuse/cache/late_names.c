/* SPDX-License-Identifier: MIT */
#include "fuse/cache/late_names.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/rename_source.h"
#include "fuse/caller/system_call.h"
#include "fuse/continuity/epoch.h"

enum {
    WALK_US = 1000 * 1000, /* from a LOOKUP that the kernel has sent to the GETATTR after it */
    WAIT_US = 3000 * 1000, /* the caller may hold a lock for which the directory's holder waits */
    EXPIRE_ONLY = 1,       /* since Linux 6.2, and in Debian's 6.1; others drop the entry */
};

uint64_t late_names_sent_us(struct mount *m, uint64_t dir)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const bool is_in_dir = n->late.dropping.dir == dir;
    const uint64_t sent_us = is_in_dir ? m->requests->watchdog.notify_since_us[WATCHDOG_NAMES] : 0;
    pthread_mutex_unlock(&n->lock);
    return sent_us;
}

/* ---- The thread of names ---- */

/* libfuse has no function for it that all of its releases share. */
static void send_entry(struct mount *m, struct kernel_name name, uint32_t flags)
{
    const size_t bytes = strlen(name.text) + 1;
    struct {
        struct fuse_out_header header;
        uint64_t parent;
        uint32_t name_bytes;
        uint32_t flags;
    } head = {{.len = (uint32_t)(sizeof(head) + bytes), .error = FUSE_NOTIFY_INVAL_ENTRY},
              epoch_kernel_id(m, name.dir),
              (uint32_t)bytes - 1,
              flags};
    const struct iovec parts[] = {{&head, sizeof(head)}, {(void *)name.text, bytes}};
    watchdog_notify_begin(&m->requests->watchdog, WATCHDOG_NAMES);
    const ssize_t sent = writev(fuse_session_fd(m->session), parts, 2);
    (void)sent; /* ENOENT: the kernel has no such entry */
    watchdog_notify_end(&m->requests->watchdog, WATCHDOG_NAMES);
}

/* A later change queues its own invalidation. */
static bool is_in_tree(struct mount *m, struct kernel_name name, uint64_t nodeid)
{
    struct store_attr attr;
    return store_lookup(m->store, name.dir, name.text, strlen(name.text), &attr) == 0 &&
           attr.ino == nodeid;
}

/*
 * Under the lock. The name stood for `nodeid` when the invalidation was sent. If it was taken again
 * since, a rename may have found it after the kernel had dropped it.
 */
static void note_dropped(struct notifier *n, struct kernel_name name, uint64_t nodeid,
                         uint64_t sent_us)
{
    const bool is_taken_again = rename_source_is_taken(&n->cache, name, sent_us);
    n->late.dropping = (struct kernel_name){0};
    if (kernel_cache_has_name(&n->cache, name, nodeid)) {
        /* One that stops being a suspect keeps its place, or it would hide those that still are. */
        struct kernel_name_state *state = is_taken_again ? kernel_cache_suspect(&n->cache, name)
                                                         : kernel_cache_name_state(&n->cache, name);
        state->is_dropped = true;
        state->expires_us = 0;
        state->doubted_us = clock_mono_us() + (is_taken_again ? CACHED_LATEST_US : 0);
    }
    if (n->late.exposed_until_us == UINT64_MAX)
        n->late.exposed_until_us = clock_mono_us() + WALK_US;
}

void late_names_invalidate(struct mount *m, struct kernel_name name, bool suspect)
{
    debug_assert_thread("names");
    struct notifier *n = &m->cache->notifier;
    uint64_t checked = 0, nodeid;
    bool is_current = false;
    pthread_mutex_lock(&n->lock);
    while ((nodeid = kernel_cache_inode_of(&n->cache, name)) != checked) {
        const bool checks = nodeid && (suspect || S_ISDIR(kernel_cache_type(&n->cache, nodeid)));
        pthread_mutex_unlock(&n->lock);
        is_current = checks && is_in_tree(m, name, nodeid);
        checked = nodeid;
        pthread_mutex_lock(&n->lock);
    }
    const bool is_needless =
        suspect && is_current && kernel_cache_is_sure_of(&n->cache, name, nodeid);
    n->late.dropping = is_current ? (struct kernel_name){0} : name;
    const uint64_t sent_us = clock_mono_us();
    pthread_mutex_unlock(&n->lock);
    if (!is_needless)
        send_entry(m, name, is_current ? EXPIRE_ONLY : 0);
    if (is_current)
        return;
    pthread_mutex_lock(&n->lock);
    note_dropped(n, name, nodeid, sent_us);
    pthread_mutex_unlock(&n->lock);
}

/* ---- Exposed directories ---- */

bool late_names_note_entry(struct notifier *n, struct kernel_name name, bool is_dir)
{
    debug_assert_locked(&n->lock);
    if (!kernel_name_equals(n->late.dropping, name))
        return false;
    struct kernel_name_state *state = kernel_cache_name_state(&n->cache, name);
    if (state && is_dir) {
        state->is_exposed = true;
        n->late.exposed_until_us = UINT64_MAX;
    }
    return true;
}

struct exposure {
    bool ends;                   /* if the invalidation is done */
    struct kernel_name dropping; /* valid under the lock */
    bool is_exposed;
    bool is_pending;
};

static void check_name(void *ctx, struct kernel_name name, struct kernel_name_state *state)
{
    struct exposure *e = ctx;
    e->is_exposed = state->is_exposed;
    e->is_pending = state->is_exposed && kernel_name_equals(e->dropping, name);
    state->is_exposed = state->is_exposed && (e->is_pending || !e->ends);
}

static struct exposure exposure_of(const struct request *r, bool ends)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    struct exposure exposure = {.ends = ends, .dropping = n->late.dropping};
    kernel_cache_each_name(&n->cache, r->nodeid, check_name, &exposure);
    pthread_mutex_unlock(&n->lock);
    return exposure;
}

/* False: the request is parked. */
static bool has_waited(struct request *r, request_fn *again)
{
    if (!exposure_of(r, false).is_pending || clock_mono_us() > r->since_us + stretched(WAIT_US))
        return true;
    request_park(r, NULL, again);
    waiter_poll(&r->waiter, r->mount->timers, TIMER_10_MS);
    return false;
}

/* Names the latest exposure, by when its invalidation was sent or its time ends; or 0. */
static uint64_t last_exposure(const struct mount *m)
{
    const uint64_t until_us = m->cache->notifier.late.exposed_until_us;
    return until_us == UINT64_MAX ? m->requests->watchdog.notify_since_us[WATCHDOG_NAMES]
                                  : until_us;
}

/* In `doubted`: the last exposure when the thread's chdir(2) was repeated. */
static uint64_t repetition_of(const struct request *r)
{
    return UINT64_C(1) << 32 | (uint32_t)r->caller;
}

/* A repetition looks all names up again. No other one helps until there is a new exposure. */
static bool has_repeated_chdir(const struct request *r)
{
    const uint64_t exposure = last_walk_peek(&r->mount->requests->doubted, repetition_of(r));
    return exposure && exposure == last_exposure(r->mount);
}

static void repeat_chdir(struct request *r)
{
    struct request_layer *layer = r->mount->requests;
    const pid_t caller = r->caller;
    if (!has_waited(r, repeat_chdir))
        return;
    exposure_of(r, true);
    last_walk_note(&layer->doubted, repetition_of(r), last_exposure(r->mount));
    request_reply(r, -ESTALE);
    (void)last_walk_take(&layer->retried, caller); /* it opens nothing */
}

static void repeat_open(struct request *r)
{
    if (!has_waited(r, repeat_open))
        return;
    exposure_of(r, true);
    request_reply(r, -ESTALE);
}

/* Other calls keep no entry. fstat(2) is not repeated, and neither is an open a second time. */
static void on_call(void *ctx, struct system_call call)
{
    struct request *r = ctx;
    if (call.enters && !has_repeated_chdir(r))
        repeat_chdir(r);
    else if (call.may_open && !request_is_repeated(r))
        repeat_open(r);
    else
        flow_retry(r);
}

bool late_names_hold(struct request *r)
{
    debug_assert_thread("loop");
    if (r->just_looked != r->nodeid || r->replays ||
        r->since_us > r->mount->cache->notifier.late.exposed_until_us ||
        !exposure_of(r, false).is_exposed)
        return false;
    r->just_looked = 0;
    system_call_ask(r->mount->inbox, fuse_req_ctx(r->fuse)->uid, r->caller, on_call, r);
    return true;
}
