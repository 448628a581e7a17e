/* SPDX-License-Identifier: MIT */
#include "fuse/caller/inquiry.h"

#include <assert.h>
#include <pthread.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/caller/process.h"

enum {
    /* Time is counted in ticks, so that a daemon that was stopped abandons nothing. */
    TICK_MS = 100,
    TICK_US = TICK_MS * 1000,
    STALLED_TICKS = 10,
    USER_ASKING = 4,
    USER_ABANDONED = 16,
    MAX_THREADS = 256, /* root's inquiries may exceed it, so that no users can shut root out */
    IDLE_US = 10 * 1000 * 1000,
};

/* The process's, not a mount's: an abandoned thread cannot be joined. */
static struct {
    pthread_mutex_t lock; /* also of each inquiry's state, thread and link */
    pthread_cond_t queued;
    pthread_cond_t answered; /* for inquiry_run() */
    struct list queue;
    struct list running; /* ASKING or ABANDONED */
    unsigned threads;
    unsigned idle;    /* threads without an inquiry */
    unsigned wakeups; /* so many of those are about to look at the queue */
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER,
          .queued = PTHREAD_COND_INITIALIZER,
          .answered = PTHREAD_COND_INITIALIZER,
          .queue = {{&pool.queue.head, &pool.queue.head}},
          .running = {{&pool.running.head, &pool.running.head}}};

static thread_local struct inquiry *current;

void inquiry_note_progress(void)
{
    if (current)
        atomic_fetch_add_explicit(&current->progress, 1, memory_order_relaxed);
}

static void unref(struct inquiry *inquiry)
{
    if (--inquiry->refs > 0)
        return;
    if (inquiry->destroy)
        inquiry->destroy(inquiry);
    memory_free(inquiry);
}

/* ---- Threads (under the lock) ---- */

static unsigned count_running(uid_t user, enum inquiry_state state)
{
    unsigned count = 0;
    list_for_each_entry (const struct inquiry, other, &pool.running, link)
        count += other->user == user && other->state == state;
    return count;
}

static bool may_start(const struct inquiry *inquiry)
{
    return count_running(inquiry->user, INQUIRY_ASKING) < USER_ASKING &&
           count_running(inquiry->user, INQUIRY_ABANDONED) < USER_ABANDONED;
}

static struct inquiry *find_next(void)
{
    list_for_each_entry (struct inquiry, inquiry, &pool.queue, link)
        if (may_start(inquiry))
            return inquiry;
    return NULL;
}

static void ask(struct inquiry *inquiry, pid_t thread)
{
    list_remove(&inquiry->link);
    list_push_back(&pool.running, &inquiry->link);
    inquiry->state = INQUIRY_ASKING;
    inquiry->thread = thread;
    inquiry->refs++;
    pool.idle--;
    pthread_mutex_unlock(&pool.lock);
    current = inquiry;
    inquiry->ask(inquiry);
    current = NULL;
    pthread_mutex_lock(&pool.lock);
    pool.idle++;
    list_remove(&inquiry->link);
    if (inquiry->state == INQUIRY_ASKING) {
        inquiry->state = INQUIRY_ANSWERED;
        if (inquiry->inbox)
            inbox_put(inquiry->inbox, &inquiry->answer);
        else
            pthread_cond_broadcast(&pool.answered);
    }
    unref(inquiry);
}

static void *serve(void *arg)
{
    (void)arg;
    const pid_t thread = gettid();
    pthread_mutex_lock(&pool.lock);
    while (pool.wakeups > 0) {
        pool.wakeups--;
        for (struct inquiry *inquiry; (inquiry = find_next());)
            ask(inquiry, thread);
        const uint64_t until_us = clock_mono_us() + IDLE_US;
        while (pool.wakeups == 0 && thread_wait_until(&pool.queued, &pool.lock, until_us))
            continue;
    }
    pool.idle--;
    pool.threads--;
    pthread_mutex_unlock(&pool.lock);
    return NULL;
}

/* False: no thread is on its way to the queue. A lack of threads must not end the daemon. */
static bool find_thread(const struct inquiry *inquiry)
{
    if (!may_start(inquiry))
        return false;
    if (pool.idle <= pool.wakeups) {
        if ((pool.threads >= MAX_THREADS && inquiry->user != 0) ||
            thread_try_detached("inquiry", serve, NULL) != 0)
            return pool.idle > 0;
        pool.threads++;
        pool.idle++;
    }
    pool.wakeups++;
    pthread_cond_signal(&pool.queued);
    return true;
}

static void enqueue(struct inquiry *inquiry, uid_t user)
{
    assert(inquiry->ask && inquiry->answered && inquiry->refs == 0);
    inquiry->state = INQUIRY_QUEUED;
    inquiry->user = user;
    inquiry->refs = 1;
    list_push_back(&pool.queue, &inquiry->link);
    find_thread(inquiry);
}

/* ---- The deadline (under the lock) ---- */

static bool is_stalled(struct inquiry *inquiry)
{
    const unsigned before = inquiry->progress_at_tick;
    inquiry->progress_at_tick = inquiry->progress;
    if (inquiry->state == INQUIRY_QUEUED)
        return !find_thread(inquiry) && count_running(inquiry->user, INQUIRY_ASKING) == 0;
    return inquiry->state == INQUIRY_ASKING && inquiry->progress_at_tick == before &&
           !process_thread_runs(inquiry->thread);
}

static void count_tick(struct inquiry *inquiry)
{
    const bool is_stretched = inquiry->is_stretched && inquiry->state == INQUIRY_ASKING;
    inquiry->stalled_ticks = is_stalled(inquiry) ? inquiry->stalled_ticks + 1 : 0;
    if (inquiry->stalled_ticks < (is_stretched ? stretched(STALLED_TICKS) : STALLED_TICKS))
        return;
    if (inquiry->state == INQUIRY_QUEUED)
        list_remove(&inquiry->link);
    inquiry->state = INQUIRY_ABANDONED;
}

/* ---- The loop ---- */

static void on_closed(uv_handle_t *tick)
{
    unref(tick->data);
}

static void finish(struct inquiry *inquiry, bool known)
{
    uv_close((uv_handle_t *)&inquiry->tick, on_closed);
    inquiry->answered(inquiry, known);
}

/* Its thread may still be in inbox_put(), and no join keeps the inbox open for that. */
static void on_answer(struct inbox_item *item)
{
    pthread_mutex_lock(&pool.lock);
    pthread_mutex_unlock(&pool.lock);
    finish((struct inquiry *)(void *)((char *)item - offsetof(struct inquiry, answer)), true);
}

static void on_tick(uv_timer_t *tick)
{
    struct inquiry *inquiry = tick->data;
    pthread_mutex_lock(&pool.lock);
    count_tick(inquiry);
    const bool abandoned = inquiry->state == INQUIRY_ABANDONED;
    pthread_mutex_unlock(&pool.lock);
    if (abandoned)
        finish(inquiry, false);
}

void inquiry_start(struct inquiry *inquiry, struct inbox *inbox, uid_t user)
{
    inquiry->inbox = inbox;
    inquiry->started_us = clock_mono_us();
    inquiry->answer.deliver = on_answer;
    uv_timer_init(inbox->wake.loop, &inquiry->tick);
    inquiry->tick.data = inquiry;
    uv_timer_start(&inquiry->tick, on_tick, TICK_MS, TICK_MS);
    pthread_mutex_lock(&pool.lock);
    enqueue(inquiry, user);
    pthread_mutex_unlock(&pool.lock);
}

static uint64_t oldest_in(const struct list *inquiries, uint64_t oldest_us)
{
    list_for_each_entry (const struct inquiry, inquiry, inquiries, link)
        if (inquiry->inbox && inquiry->state != INQUIRY_ABANDONED &&
            (oldest_us == 0 || inquiry->started_us < oldest_us))
            oldest_us = inquiry->started_us;
    return oldest_us;
}

uint64_t inquiry_oldest_us(void)
{
    pthread_mutex_lock(&pool.lock);
    const uint64_t oldest_us = oldest_in(&pool.queue, oldest_in(&pool.running, 0));
    pthread_mutex_unlock(&pool.lock);
    return oldest_us;
}

/* ---- A thread that waits ---- */

void inquiry_run(struct inquiry *inquiry, uid_t user)
{
    pthread_mutex_lock(&pool.lock);
    enqueue(inquiry, user);
    while (inquiry->state == INQUIRY_QUEUED || inquiry->state == INQUIRY_ASKING)
        if (!thread_wait_until(&pool.answered, &pool.lock, clock_mono_us() + TICK_US))
            count_tick(inquiry);
    const bool known = inquiry->state == INQUIRY_ANSWERED;
    pthread_mutex_unlock(&pool.lock);
    inquiry->answered(inquiry, known);
    unref(inquiry);
}
