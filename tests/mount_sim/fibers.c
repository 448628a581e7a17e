/* SPDX-License-Identifier: MIT */
/*
 * fibers.c - threads as fibers, a simulated clock, and the little of libuv that the mount uses.
 *
 * The fiber that is due first runs. Each wake-up takes a random time, which is what mixes them.
 */
#include <errno.h>
#include <link.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/timerfd.h>
#include <ucontext.h>
#include <unistd.h>

#include "explore.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define __sanitizer_start_switch_fiber(fake, stack, bytes)  ((void)(fake))
#define __sanitizer_finish_switch_fiber(fake, stack, bytes) ((void)(fake))
#define __asan_unpoison_memory_region(at, bytes)
#endif

enum { FIBERS = 256, STACK_BYTES = 512 * 1024, TLS_BYTES = 2048, ALARM_FD = 900 };

struct fiber {
    uint64_t due_us;
    const void *awaited;
    struct loop *loop;
    bool has_ended, is_preemptible;
    void *(*run)(void *arg);
    void *arg, *stack;
    struct saved {
        ucontext_t context;
        char tls[TLS_BYTES];
    } * saved;
};

uint64_t clock_us = 1000 * (uint64_t)SECOND;
struct loop loops[NODES];
static struct fiber fibers[FIBERS], *current = fibers;
static int fiber_count = 1;

/* This program's _Thread_local variables are swapped with the fiber. */
static char *tls, first_tls[TLS_BYTES];
static size_t tls_bytes;

static int find_tls(struct dl_phdr_info *info, size_t size, void *ctx)
{
    (void)size, (void)ctx;
    for (int i = 0; i < info->dlpi_phnum; i++)
        if (info->dlpi_phdr[i].p_type == PT_TLS)
            tls_bytes = info->dlpi_phdr[i].p_memsz;
    tls = info->dlpi_tls_data;
    return 1;
}

void fibers_init(void)
{
    dl_iterate_phdr(find_tls, NULL);
    if (tls_bytes > TLS_BYTES)
        abort();
    memcpy(first_tls, tls, tls_bytes);
    current->saved = calloc(1, sizeof(struct saved));
    current->stack = (char *)__builtin_frame_address(0) + 4096 - STACK_BYTES; /* for ASan */
    for (int i = 0; i < NODES; i++) {
        loops[i] = (struct loop){.uv.data = &loops[i], .node = i, .alarm_us = NEVER};
        list_init(&loops[i].finished);
    }
}

/* ---- Scheduling ---- */

static uint64_t latency_us(void)
{
    return chance(plan.hiccups) ? roll(UINT64_C(500) << roll(7)) : roll(UINT64_C(4) << roll(7));
}

static void switch_away(void)
{
    struct fiber *from = current, *next = NULL;
    uint64_t next_us = NEVER;
    for (struct fiber *f = fibers; f < fibers + fiber_count; f++) {
        const uint64_t paused_us = f->loop ? f->loop->paused_until_us : 0;
        const uint64_t due_us = f->due_us > paused_us ? f->due_us : paused_us;
        if (due_us < next_us)
            next = f, next_us = due_us;
    }
    if (!next)
        fail("hang: all threads wait");
    clock_us = next_us > clock_us ? next_us : clock_us;
    if (next == from)
        return;
    const int error = errno;
    void *fake_stack = NULL;
    memcpy(from->saved->tls, tls, tls_bytes);
    memcpy(tls, next->saved->tls, tls_bytes);
    current = next;
    __sanitizer_start_switch_fiber(&fake_stack, next->stack, STACK_BYTES);
    swapcontext(&from->saved->context, &next->saved->context);
    __sanitizer_finish_switch_fiber(fake_stack, NULL, NULL);
    errno = error;
}

bool fiber_wait(const void *what, uint64_t until_us)
{
    current->awaited = what;
    current->due_us = until_us;
    switch_away();
    const bool was_woken = !current->awaited;
    current->awaited = NULL;
    return was_woken;
}

static bool wake(const void *what, int most)
{
    const int wanted = most;
    for (struct fiber *f = fibers; f < fibers + fiber_count && most > 0; f++) {
        if (f->awaited != what)
            continue;
        const uint64_t due_us = clock_us + latency_us();
        f->awaited = NULL;
        f->due_us = due_us < f->due_us ? due_us : f->due_us;
        most--;
    }
    return most < wanted;
}

void fiber_wake(const void *what)
{
    wake(what, FIBERS);
}

void fiber_sleep(uint64_t us)
{
    fiber_wait(NULL, clock_us + us + latency_us());
}

void fiber_preempt(void)
{
    if (chance(plan.preemptions))
        fiber_sleep(0);
}

static void begin(void)
{
    __sanitizer_finish_switch_fiber(NULL, NULL, NULL);
    current->run(current->arg);
    current->has_ended = true;
    fiber_wake(current);
    fiber_wait(NULL, NEVER);
}

static struct fiber *spawn(struct loop *loop, void *(*run)(void *arg), void *arg)
{
    struct fiber *f = fibers + 1;
    while (f < fibers + fiber_count && !f->has_ended)
        f++;
    if (f == fibers + FIBERS)
        fail("explorer: too many threads");
    if (f == fibers + fiber_count) {
        fiber_count++;
        f->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        f->saved = calloc(1, sizeof(*f->saved));
    }
    __asan_unpoison_memory_region(f->stack, STACK_BYTES);
    *f = (struct fiber){.due_us = clock_us + latency_us(),
                        .loop = loop,
                        .run = run,
                        .arg = arg,
                        .stack = f->stack,
                        .saved = f->saved};
    memcpy(f->saved->tls, first_tls, tls_bytes);
    getcontext(&f->saved->context);
    f->saved->context.uc_stack = (stack_t){.ss_sp = f->stack, .ss_size = STACK_BYTES};
    makecontext(&f->saved->context, begin, 0);
    return f;
}

void fiber_start(struct loop *loop, void *(*run)(void *arg), void *arg)
{
    spawn(loop, run, arg);
}

void fiber_join_loop(struct loop *loop)
{
    current->loop = loop;
}

int fiber_node(void)
{
    return current->loop->node;
}

/* ---- Clocks ---- */

static const uint64_t epoch_us = UINT64_C(1800000000) * SECOND;

static uint64_t us_of(clockid_t clock, const struct timespec *t)
{
    return (uint64_t)t->tv_sec * SECOND + (uint64_t)t->tv_nsec / 1000 -
           (clock == CLOCK_REALTIME ? epoch_us : 0);
}

WRAP(int, clock_gettime, clockid_t clock, struct timespec *out)
{
    const uint64_t us = ++clock_us + (clock == CLOCK_REALTIME ? epoch_us : 0);
    *out = (struct timespec){(time_t)(us / SECOND), (long)(us % SECOND) * 1000};
    return 0;
}

WRAP(int, nanosleep, const struct timespec *t, struct timespec *left)
{
    (void)left;
    fiber_sleep(us_of(CLOCK_MONOTONIC, t));
    return 0;
}

/* Not wrapped but replaced, since SQLite's busy handler calls it too. */
int usleep(useconds_t us)
{
    fiber_sleep(us);
    return 0;
}

/* ---- Threads ---- */

WRAP(pid_t, getpid, void)
{
    return DAEMON_PID;
}

WRAP(pid_t, gettid, void)
{
    return DAEMON_PID + (pid_t)(current - fibers);
}

WRAP(int, pthread_create, pthread_t *out, const pthread_attr_t *a, void *(*run)(void *), void *arg)
{
    (void)a;
    *out = (pthread_t)spawn(current->loop, run, arg);
    return 0;
}

/* The pool of inquiries is the process's, so no node's pause may stop it. */
WRAP(int, pthread_setname_np, pthread_t thread, const char *name)
{
    if (strcmp(name, "inquiry") == 0)
        current->loop = NULL;
    if (strcmp(name, "apply") == 0)
        ((struct fiber *)thread)->is_preemptible = true;
    return 0;
}

WRAP(int, pthread_mutex_trylock, pthread_mutex_t *m)
{
    if (m->__data.__owner)
        return EBUSY;
    m->__data.__owner = __wrap_gettid();
    return 0;
}

static int lock_until(pthread_mutex_t *m, uint64_t until_us)
{
    while (__wrap_pthread_mutex_trylock(m) != 0) {
        m->__data.__nusers = 1;
        if (!fiber_wait(m, until_us))
            return ETIMEDOUT;
    }
    return 0;
}

static void unlock(pthread_mutex_t *m)
{
    if (m->__data.__nusers)
        fiber_wake(m);
    m->__data.__owner = 0;
    m->__data.__nusers = 0;
}

WRAP(int, pthread_mutex_lock, pthread_mutex_t *m)
{
    return lock_until(m, NEVER);
}

WRAP(int, pthread_mutex_timedlock, pthread_mutex_t *m, const struct timespec *until)
{
    return lock_until(m, us_of(CLOCK_REALTIME, until));
}

WRAP(int, pthread_mutex_unlock, pthread_mutex_t *m)
{
    unlock(m);
    if (current->is_preemptible)
        fiber_preempt();
    return 0;
}

static int await_signal(pthread_cond_t *c, pthread_mutex_t *m, uint64_t until_us)
{
    unlock(m);
    const bool was_woken = fiber_wait(c, until_us);
    lock_until(m, NEVER);
    return was_woken ? 0 : ETIMEDOUT;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *c, pthread_mutex_t *m)
{
    return await_signal(c, m, NEVER);
}

WRAP(int, pthread_cond_clockwait, pthread_cond_t *c, pthread_mutex_t *m, clockid_t clock,
     const struct timespec *until)
{
    return await_signal(c, m, us_of(clock, until));
}

WRAP(int, pthread_cond_signal, pthread_cond_t *c)
{
    wake(c, 1);
    return 0;
}

WRAP(int, pthread_cond_broadcast, pthread_cond_t *c)
{
    fiber_wake(c);
    return 0;
}

WRAP(int, sem_post, sem_t *s)
{
    fiber_wake(s);
    return __real_sem_post(s);
}

WRAP(int, sem_clockwait, sem_t *s, clockid_t clock, const struct timespec *until)
{
    while (sem_trywait(s) != 0)
        if (!fiber_wait(s, us_of(clock, until)))
            return -1;
    return 0;
}

/* ---- libuv ---- */

struct finished {
    struct list_link link;
    uv_work_t *work;
    uv_handle_t *closed;
};

void loop_wake(struct loop *loop)
{
    loop->is_woken = true;
    wake(loop, 1);
}

static void finish(struct loop *loop, struct finished what)
{
    struct finished *f = malloc(sizeof(*f));
    *f = what;
    list_push_back(&loop->finished, &f->link);
    loop_wake(loop);
}

WRAP(int, uv_async_init, uv_loop_t *loop, uv_async_t *async, uv_async_cb run)
{
    *async = (uv_async_t){.loop = loop, .async_cb = run};
    ((struct loop *)loop->data)->async = async;
    return 0;
}

WRAP(int, uv_async_send, uv_async_t *async)
{
    struct loop *loop = async->loop->data;
    loop->has_mail = true;
    loop_wake(loop);
    return 0;
}

WRAP(int, timerfd_create, int clock, int flags)
{
    (void)clock, (void)flags;
    return ALARM_FD + fiber_node();
}

WRAP(int, timerfd_settime, int fd, int flags, const struct itimerspec *t, struct itimerspec *old)
{
    (void)flags, (void)old;
    const uint64_t us = us_of(CLOCK_MONOTONIC, &t->it_value);
    loops[fd - ALARM_FD].alarm_us = us ? us : NEVER;
    return 0;
}

WRAP(int, uv_poll_init, uv_loop_t *uv, uv_poll_t *poll, int fd)
{
    struct loop *loop = uv->data;
    poll->loop = uv;
    *(fd >= ALARM_FD ? &loop->alarm : &loop->fuse) = poll;
    return 0;
}

WRAP(int, uv_poll_start, uv_poll_t *poll, int events, uv_poll_cb run)
{
    (void)events;
    struct loop *loop = poll->loop->data;
    poll->poll_cb = run;
    loop->polls_fuse |= poll == loop->fuse;
    return 0;
}

/* Only an inquiry has a timer, for a /proc that blocks. This one never does. */
WRAP(int, uv_timer_init, uv_loop_t *loop, uv_timer_t *timer)
{
    timer->loop = loop;
    return 0;
}

WRAP(int, uv_timer_start, uv_timer_t *timer, uv_timer_cb run, uint64_t ms, uint64_t repeat)
{
    (void)timer, (void)run, (void)ms, (void)repeat;
    return 0;
}

WRAP(void, uv_close, uv_handle_t *handle, uv_close_cb closed)
{
    handle->close_cb = closed;
    finish(handle->loop->data, (struct finished){.closed = handle});
}

static void *do_work(void *arg)
{
    uv_work_t *work = arg;
    work->work_cb(work);
    fiber_preempt();
    finish(work->loop->data, (struct finished){.work = work});
    return NULL;
}

WRAP(int, uv_queue_work, uv_loop_t *loop, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
    work->loop = loop;
    work->work_cb = run;
    work->after_work_cb = done;
    spawn(loop->data, do_work, work)->is_preemptible = true;
    return 0;
}

static void run_finished(struct loop *loop)
{
    for (struct list_link *link; (link = list_pop_front(&loop->finished));) {
        struct finished *f = list_entry(link, struct finished, link);
        if (f->work)
            f->work->after_work_cb(f->work, 0);
        else
            f->closed->close_cb(f->closed);
        free(f);
    }
}

/* Each source once, in any order. */
void loop_poll(struct loop *loop, void (*receive)(int node))
{
    enum { MAIL, ALARM, FUSE, WORK, NETWORK, SOURCES };
    const uint64_t step = 1 + roll(SOURCES - 1);
    loop->is_woken = false;
    for (uint64_t i = 0, at = roll(SOURCES); i < SOURCES; i++, at = (at + step) % SOURCES) {
        if (at == MAIL && loop->has_mail) {
            loop->has_mail = false;
            loop->async->async_cb(loop->async);
        } else if (at == ALARM && loop->alarm_us <= clock_us) {
            loop->alarm->poll_cb(loop->alarm, 0, UV_READABLE);
        } else if (at == FUSE && loop->polls_fuse && kernel_has_requests(loop->node)) {
            loop->fuse->poll_cb(loop->fuse, 0, UV_READABLE);
        } else if (at == WORK) {
            run_finished(loop);
        } else if (at == NETWORK) {
            receive(loop->node);
        }
    }
}

void loop_sleep(struct loop *loop, uint64_t until_us)
{
    until_us = loop->alarm_us < until_us ? loop->alarm_us : until_us;
    if (loop->is_woken || (loop->polls_fuse && kernel_has_requests(loop->node)))
        fiber_preempt();
    else
        fiber_wait(loop, until_us == NEVER ? NEVER : until_us + latency_us());
}
