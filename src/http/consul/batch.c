/* SPDX-License-Identifier: MIT */
#include "http/consul/batch.h"

#include "base/clock.h"
#include "base/thread.h"
#include "http/consul/holders.h"

enum {
    RUNNING_BATCHES = 2,
    BATCH_KEYS = 64,
    COALESCE_US = 10 * 1000, /* then it runs even so */
    PROBE_US = 50 * 1000,    /* until the first read leaves a slow batch */
};

/* Its last holder frees it. */
struct batch {
    _Atomic unsigned holders;
    bool done;         /* from then on it is only read */
    bool overtaken;    /* a read that left it has finished */
    uint64_t probe_us; /* when the next read leaves it */
    uint64_t interval_us;
    pthread_cond_t finished;
    struct readout *readout;
    struct reply refusal;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t one_ended = PTHREAD_COND_INITIALIZER;
static struct batch *open_batch;
static unsigned running;

static struct batch *new_batch(bool stale)
{
    struct batch *batch = memory_alloc(sizeof(*batch));
    *batch = (struct batch){.finished = PTHREAD_COND_INITIALIZER,
                            .probe_us = clock_mono_us() + PROBE_US,
                            .interval_us = PROBE_US,
                            .readout = readout_new(stale)};
    return batch;
}

static void enter(struct reading *reading, struct batch *batch, const struct scope *scope,
                  enum readout_detail detail)
{
    batch->holders++;
    *reading = (struct reading){
        batch, &batch->readout->sections[readout_add(batch->readout, scope, detail)], 0};
}

void batch_release(struct reading *reading)
{
    struct batch *batch = reading->batch;
    *reading = (struct reading){0};
    if (!batch || --batch->holders > 0)
        return;
    pthread_cond_destroy(&batch->finished);
    readout_free(batch->readout);
    reply_free(&batch->refusal);
    memory_free(batch);
}

static void run(struct batch *batch)
{
    batch->refusal = readout_run(&batch->readout);
    pthread_mutex_lock(&lock);
    batch->done = true;
    running--;
    pthread_cond_signal(&one_ended);
    pthread_cond_broadcast(&batch->finished);
    pthread_mutex_unlock(&lock);
}

static void *run_and_release(void *batch)
{
    run(batch);
    batch_release(&(struct reading){.batch = batch});
    return NULL;
}

/* By its first read, under the lock. A shared one gets a thread, so that this read too can leave.
 */
static void launch(struct batch *batch)
{
    uint64_t until_us = clock_mono_us() + COALESCE_US;
    while (running >= RUNNING_BATCHES && thread_wait_until(&one_ended, &lock, until_us))
        continue;
    if (open_batch == batch)
        open_batch = NULL;
    running++;
    pthread_mutex_unlock(&lock);
    batch->holders++;
    if (batch->readout->section_count <= 1 ||
        thread_try_detached("batch", run_and_release, batch) != 0) {
        run(batch);
        batch->holders--;
    }
    pthread_mutex_lock(&lock);
}

/* Under the lock. False: this read leaves it. */
static bool await(struct batch *batch)
{
    while (!batch->done && !batch->overtaken) {
        uint64_t now_us = clock_mono_us();
        if (now_us >= batch->probe_us) {
            batch->interval_us *= 2;
            batch->probe_us = now_us + batch->interval_us;
            return false;
        }
        thread_wait_until(&batch->finished, &lock, batch->probe_us);
    }
    return batch->done;
}

static void read_alone(struct reading *reading, const struct scope *scope,
                       enum readout_detail detail, bool stale)
{
    enter(reading, new_batch(stale), scope, detail);
    reading->batch->refusal = readout_run(&reading->batch->readout);
}

static void read_together(struct reading *reading, const struct scope *scope,
                          enum readout_detail detail)
{
    pthread_mutex_lock(&lock);
    bool first = !open_batch || open_batch->readout->section_count == BATCH_KEYS;
    if (first)
        open_batch = new_batch(false);
    struct batch *batch = open_batch;
    enter(reading, batch, scope, detail);
    if (first)
        launch(batch);
    bool done = await(batch);
    pthread_mutex_unlock(&lock);
    /* A mount that is unavailable is so for all. */
    if (done && (!batch->refusal.status || batch->refusal.status == 503 ||
                 batch->readout->section_count == 1))
        return;
    struct reading left = *reading;
    read_alone(reading, scope, detail, false);
    pthread_mutex_lock(&lock);
    batch->overtaken = true;
    pthread_cond_broadcast(&batch->finished);
    pthread_mutex_unlock(&lock);
    batch_release(&left);
}

static struct reply read_once(struct reading *reading, const struct scope *scope,
                              enum readout_detail detail, bool stale)
{
    if (stale || scope->kind != SCOPE_KEY)
        read_alone(reading, scope, detail, stale);
    else
        read_together(reading, scope, detail);
    const struct batch *batch = reading->batch;
    if (batch->refusal.status)
        return reply_clone(&batch->refusal);
    reading->index = batch->readout->reply.index;
    return (struct reply){0};
}

struct reply batch_read(struct reading *reading, const struct scope *scope,
                        enum readout_detail detail, bool stale)
{
    for (unsigned reads = 1;; reads++) {
        bool outdated = false;
        struct reply refusal = read_once(reading, scope, detail, stale);
        if (!refusal.status)
            refusal = holders_check(reading->section, 1, stale, &outdated);
        if (refusal.status || !outdated || reads == HOLDERS_READS)
            return refusal;
        batch_release(reading);
    }
}
