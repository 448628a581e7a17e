/* SPDX-License-Identifier: MIT */
#include "base/overdue.h"

#include <errno.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "base/thread.h"

static void *keep_time(void *arg)
{
    struct overdue *o = arg;
    const uint64_t began_us = clock_mono_us();
    uint64_t due_ms = 0;
    pthread_mutex_lock(&o->lock);
    for (uint64_t more_ms = o->first_ms; more_ms;) {
        due_ms += more_ms;
        while (!o->has_ended && thread_wait_until(&o->ended, &o->lock, began_us + due_ms * 1000))
            continue;
        more_ms = o->has_ended ? 0 : o->late(o->arg, due_ms);
    }
    pthread_mutex_unlock(&o->lock);
    return NULL;
}

void overdue_begin(struct overdue *o, overdue_fn *late, const void *arg)
{
    overdue_begin_after(o, stretched(OVERDUE_MS), late, arg);
}

void overdue_begin_after(struct overdue *o, uint64_t first_ms, overdue_fn *late, const void *arg)
{
    *o = (struct overdue){.first_ms = first_ms,
                          .late = late,
                          .arg = arg,
                          .lock = PTHREAD_MUTEX_INITIALIZER,
                          .ended = PTHREAD_COND_INITIALIZER};
    o->has_thread = pthread_create(&o->thread, NULL, keep_time, o) == 0;
}

void overdue_end(struct overdue *o)
{
    const int error = errno;
    pthread_mutex_lock(&o->lock);
    o->has_ended = true;
    pthread_cond_signal(&o->ended);
    pthread_mutex_unlock(&o->lock);
    if (o->has_thread)
        pthread_join(o->thread, NULL);
    errno = error;
}
