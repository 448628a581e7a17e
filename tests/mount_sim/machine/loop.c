/* SPDX-License-Identifier: MIT */
/*
 * loop.c - the part of libuv that the node's loop and the mount use, on fibers and simulated time.
 *
 * An iteration has libuv's phases: timers, idle and prepare handles, the poll, and closed handles.
 * libuv counts whole milliseconds, so a timer may expire up to one early.
 * The poll serves what is ready in a random order. Work runs on a fiber of its own.
 *
 * The program is not linked with libuv, so a function that is missing here is an error of the link.
 */
#include <poll.h>
#include <string.h>

#include <uv.h>

#include "base/list.h"
#include "base/memory.h"
#include "base/number.h"
#include "machine/descriptor.h"
#include "machine/fiber_state.h"
#include "machine/random.h"
#include "schedule/outcome.h"

enum { MOST_READY = 16 };

/* What is kept of a handle. It stays in its loop's list until the phase of closed handles. */
struct watcher {
    struct list_link link;
    uv_handle_t *handle;
    bool is_active, is_closing;
    bool is_sent;               /* an async handle */
    uint64_t due_us, repeat_us; /* a timer */
    struct description *polled; /* valid while it is active */
    int fd;
};

struct finished_work {
    struct list_link link;
    uv_work_t *work;
};

struct loop {
    struct list watchers; /* the last started prepare handle comes first, as in libuv */
    struct list finished;
    unsigned works, closing;
    bool is_stopping;
};

static struct loop *loop_of(const uv_loop_t *uv)
{
    return uv->internal_fields;
}

static struct watcher *watcher_of(const void *handle)
{
    return ((const uv_handle_t *)handle)->u.reserved[0];
}

/* ---- Handles ---- */

static struct watcher *add_watcher(uv_loop_t *uv, void *any, uv_handle_type type)
{
    uv_handle_t *handle = any;
    struct watcher *w = memory_zalloc(sizeof(*w));
    w->handle = handle;
    handle->loop = uv;
    handle->type = type;
    handle->u.reserved[0] = w;
    list_push_front(&loop_of(uv)->watchers, &w->link);
    return w;
}

static int set_active(void *handle, bool is_active)
{
    struct watcher *w = watcher_of(handle);
    if (is_active && (!w || w->is_closing))
        fail("a closed handle of the loop is started");
    if (w)
        w->is_active = is_active;
    return 0;
}

int uv_is_active(const uv_handle_t *handle)
{
    return watcher_of(handle) && watcher_of(handle)->is_active;
}

void uv_close(uv_handle_t *handle, uv_close_cb closed)
{
    struct watcher *w = watcher_of(handle);
    if (!w || w->is_closing)
        fail("a handle of the loop is closed twice");
    w->is_active = false;
    w->is_closing = true;
    handle->close_cb = closed;
    loop_of(handle->loop)->closing++;
}

int uv_timer_init(uv_loop_t *uv, uv_timer_t *timer)
{
    add_watcher(uv, timer, UV_TIMER);
    return 0;
}

int uv_timer_start(uv_timer_t *timer, uv_timer_cb run, uint64_t ms, uint64_t repeat_ms)
{
    set_active(timer, true);
    timer->timer_cb = run;
    /* Never within the present phase. */
    watcher_of(timer)->due_us = max_of((clock_us / MS + ms) * MS, clock_us + 1);
    watcher_of(timer)->repeat_us = repeat_ms * MS;
    return 0;
}

int uv_timer_stop(uv_timer_t *timer)
{
    return set_active(timer, false);
}

uint64_t uv_timer_get_due_in(const uv_timer_t *timer)
{
    return excess_of(watcher_of(timer)->due_us / MS, clock_us / MS);
}

int uv_idle_init(uv_loop_t *uv, uv_idle_t *idle)
{
    add_watcher(uv, idle, UV_IDLE);
    return 0;
}

int uv_idle_start(uv_idle_t *idle, uv_idle_cb run)
{
    idle->idle_cb = run;
    return set_active(idle, true);
}

int uv_idle_stop(uv_idle_t *idle)
{
    return set_active(idle, false);
}

int uv_prepare_init(uv_loop_t *uv, uv_prepare_t *prepare)
{
    add_watcher(uv, prepare, UV_PREPARE);
    return 0;
}

int uv_prepare_start(uv_prepare_t *prepare, uv_prepare_cb run)
{
    prepare->prepare_cb = run;
    list_remove(&watcher_of(prepare)->link);
    list_push_front(&loop_of(prepare->loop)->watchers, &watcher_of(prepare)->link);
    return set_active(prepare, true);
}

int uv_prepare_stop(uv_prepare_t *prepare)
{
    return set_active(prepare, false);
}

int uv_async_init(uv_loop_t *uv, uv_async_t *async, uv_async_cb run)
{
    add_watcher(uv, async, UV_ASYNC)->is_active = true;
    async->async_cb = run;
    return 0;
}

int uv_async_send(uv_async_t *async)
{
    if (!watcher_of(async))
        fail("a closed loop is woken");
    watcher_of(async)->is_sent = true;
    fiber_wake(loop_of(async->loop));
    return 0;
}

int uv_poll_init(uv_loop_t *uv, uv_poll_t *poll, int fd)
{
    add_watcher(uv, poll, UV_POLL)->fd = fd;
    return 0;
}

int uv_poll_start(uv_poll_t *poll, int events, uv_poll_cb run)
{
    struct watcher *w = watcher_of(poll);
    set_active(poll, true);
    w->polled = descriptor_find(w->fd, NULL);
    if (!w->polled || events != UV_READABLE)
        fail("simulator: this uv_poll_start() is not modelled");
    w->polled->poller = loop_of(poll->loop);
    poll->poll_cb = run;
    return 0;
}

int uv_poll_stop(uv_poll_t *poll)
{
    return set_active(poll, false);
}

/* ---- Work ---- */

static void *do_work(void *arg)
{
    uv_work_t *work = arg;
    struct loop *loop = loop_of(work->loop);
    work->work_cb(work);
    fiber_preempt();
    struct finished_work *finished = memory_zalloc(sizeof(*finished));
    finished->work = work;
    list_push_back(&loop->finished, &finished->link);
    fiber_wake(loop);
    return NULL;
}

int uv_queue_work(uv_loop_t *uv, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
    work->loop = uv;
    work->work_cb = run;
    work->after_work_cb = done;
    loop_of(uv)->works++;
    fiber_start_in(daemon_current(), "work", do_work, work)->is_preemptible = true;
    return 0;
}

static void finish_work(struct loop *loop)
{
    for (struct list_link *link; (link = list_pop_front(&loop->finished));) {
        struct finished_work *finished = list_entry(link, struct finished_work, link);
        uv_work_t *work = finished->work;
        memory_free(finished);
        loop->works--;
        work->after_work_cb(work, 0);
    }
}

/* ---- An iteration ---- */

static struct watcher *earliest_timer(struct loop *loop)
{
    struct watcher *first = NULL;
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (w->is_active && w->handle->type == UV_TIMER && (!first || w->due_us <= first->due_us))
            first = w;
    return first;
}

static void run_timers(struct loop *loop)
{
    for (struct watcher *w; (w = earliest_timer(loop)) && w->due_us <= clock_us;) {
        uv_timer_t *timer = (uv_timer_t *)w->handle;
        w->is_active = w->repeat_us != 0;
        w->due_us = clock_us + w->repeat_us;
        timer->timer_cb(timer);
    }
}

static void run_idle_and_prepare(struct loop *loop)
{
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (w->is_active && w->handle->type == UV_IDLE)
            ((uv_idle_t *)w->handle)->idle_cb((uv_idle_t *)w->handle);
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (w->is_active && w->handle->type == UV_PREPARE)
            ((uv_prepare_t *)w->handle)->prepare_cb((uv_prepare_t *)w->handle);
}

static bool is_ready(const struct watcher *w)
{
    if (!w->is_active)
        return false;
    return w->handle->type == UV_POLL ? description_poll(w->polled) & (POLLIN | POLLERR | POLLHUP)
                                      : w->is_sent;
}

static uint64_t due_us_of(const struct watcher *w)
{
    if (w->handle->type == UV_IDLE || is_ready(w))
        return 0;
    if (w->handle->type == UV_POLL && w->polled->type->due_us)
        return w->polled->type->due_us(w->polled);
    return w->handle->type == UV_TIMER ? w->due_us : NEVER;
}

/* When the poll ends, unless something else happens. */
static uint64_t wake_up_us(struct loop *loop)
{
    uint64_t first_us = NEVER;
    bool is_alive = loop->works > 0;
    if (loop->is_stopping || loop->closing || !list_is_empty(&loop->finished))
        return 0;
    list_for_each_entry (struct watcher, w, &loop->watchers, link) {
        if (w->is_active)
            first_us = min_of(first_us, due_us_of(w));
        is_alive |= w->is_active;
    }
    return is_alive ? first_us : 0;
}

/* It takes time even if it need not sleep, and so lets the other fibers run. */
static void await_events(struct loop *loop)
{
    uint64_t until_us;
    bool was_woken = false;
    while ((until_us = wake_up_us(loop)) > clock_us)
        was_woken = fiber_wait(loop, until_us);
    if (!was_woken)
        fiber_sleep(0);
}

/* An error stops the handle, so it is reported only once. */
static void serve_poll(struct watcher *w)
{
    uv_poll_t *poll = (uv_poll_t *)w->handle;
    w->is_active = !(description_poll(w->polled) & POLLERR);
    poll->poll_cb(poll, w->is_active ? 0 : UV_EBADF, w->is_active ? UV_READABLE : 0);
}

/* NULL stands for the finished work. */
static void serve(struct loop *loop, struct watcher *w)
{
    if (!w) {
        finish_work(loop);
    } else if (w->is_active && w->handle->type == UV_POLL) {
        serve_poll(w);
    } else if (w->is_active) {
        w->is_sent = false;
        ((uv_async_t *)w->handle)->async_cb((uv_async_t *)w->handle);
    }
}

static void serve_ready(struct loop *loop)
{
    struct watcher *ready[MOST_READY];
    unsigned count = 0;
    if (!list_is_empty(&loop->finished))
        ready[count++] = NULL;
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (count < MOST_READY && is_ready(w))
            ready[count++] = w;
    for (; count > 0; count--) {
        const uint64_t k = count > 1 ? random_below("poll", (uint64_t)fiber_node(), count) : 0;
        serve(loop, ready[k]);
        ready[k] = ready[count - 1];
    }
}

static struct watcher *find_closing(struct loop *loop)
{
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (w->is_closing)
            return w;
    return NULL;
}

static void finish_closing(struct loop *loop)
{
    for (struct watcher *w; loop->closing && (w = find_closing(loop)); loop->closing--) {
        uv_handle_t *handle = w->handle;
        list_remove(&w->link);
        memory_free(w);
        handle->u.reserved[0] = NULL;
        if (handle->close_cb)
            handle->close_cb(handle);
    }
}

/* ---- The loop ---- */

int uv_loop_init(uv_loop_t *uv)
{
    struct loop *loop = memory_zalloc(sizeof(*loop));
    list_init(&loop->watchers);
    list_init(&loop->finished);
    uv->internal_fields = loop;
    return 0;
}

int uv_loop_alive(const uv_loop_t *uv)
{
    struct loop *loop = loop_of(uv);
    list_for_each_entry (struct watcher, w, &loop->watchers, link)
        if (w->is_active)
            return true;
    return loop->works || loop->closing;
}

int uv_run(uv_loop_t *uv, uv_run_mode mode)
{
    struct loop *loop = loop_of(uv);
    while (!loop->is_stopping && uv_loop_alive(uv)) {
        run_timers(loop);
        run_idle_and_prepare(loop);
        await_events(loop);
        serve_ready(loop);
        finish_closing(loop);
        if (mode != UV_RUN_DEFAULT)
            break;
    }
    loop->is_stopping = false;
    return uv_loop_alive(uv);
}

void uv_stop(uv_loop_t *uv)
{
    loop_of(uv)->is_stopping = true;
}

int uv_loop_close(uv_loop_t *uv)
{
    if (!list_is_empty(&loop_of(uv)->watchers))
        return UV_EBUSY;
    memory_free(loop_of(uv));
    uv->internal_fields = NULL;
    fibers_resume_detached(); /* the worst moment for them */
    return 0;
}

const char *uv_strerror(int error)
{
    return strerror(-error);
}
