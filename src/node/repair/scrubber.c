/* SPDX-License-Identifier: MIT */
#include "node/repair/scrubber.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/report.h"
#include "base/thread.h"
#include "disk/file.h"
#include "store/scrub.h"

enum {
    /* Throttled by pauses, not by priority: a step holds the writer's lock for a moment. */
    PAUSE_FACTOR = 19,
    LEAST_PAUSE_US = 20 * 1000, /* each step makes the writer commit */
    MOST_PAUSE_US = 10 * 1000 * 1000,
    /* An overdue scrub starts this long after the node, and after one that failed. */
    SOON_MS = 10 * 60 * 1000,
};

struct scrubber {
    struct scrubber_options options;
    pthread_t thread;

    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct scrub_state state;
    uint64_t due_us;
    bool replaced; /* the store, since this scrub started */
    bool dirty;
    bool closing;
};

/* ---- DIR/scrub ---- */

/* A record of another incarnation is about a store that was quarantined. */
static void load(struct scrubber *s)
{
    char path[PATH_MAX], incarnation[24], name[24], ended[24], duration[24];
    s->state.result = SCRUB_RESULT_NEVER;
    snprintf(path, sizeof(path), "%s/scrub", s->options.data_dir);
    FILE *file = fopen(path, "re");
    int fields = file ? fscanf(file, "incarnation %23s result %23s ended %23s duration_ms %23s",
                               incarnation, name, ended, duration)
                      : 0;
    if (file ? ferror(file) : errno != ENOENT) { /* it may hold a finding: find that again */
        s->state = (struct scrub_state){.result = SCRUB_RESULT_FAILED, .error = -errno};
        report_warn("%s cannot be read: %s; scrubbing now", path, strerror(-s->state.error));
    }
    if (file)
        fclose(file);
    if (fields != 4 || strtoull(incarnation, NULL, 16) != s->options.incarnation)
        return;
    for (enum scrub_result r = SCRUB_RESULT_OK; r < SCRUB_RESULT_FAILED; r++)
        if (strcmp(name, scrub_result_name(r)) == 0)
            s->state = (struct scrub_state){.result = r,
                                            .ended_s = strtoll(ended, NULL, 10),
                                            .duration_ms = strtoull(duration, NULL, 10)};
}

static int write_record(const struct scrubber *s, const struct scrub_state *state)
{
    char text[160];
    int bytes = snprintf(text, sizeof(text),
                         "incarnation %016" PRIx64 "\nresult %s\nended %" PRId64
                         "\nduration_ms %" PRIu64 "\n",
                         s->options.incarnation, scrub_result_name(state->result), state->ended_s,
                         state->duration_ms);
    return file_replace(s->options.data_dir, "scrub", text, (size_t)bytes);
}

/* ---- The thread: under the lock, which it releases for I/O ---- */

static void save(struct scrubber *s)
{
    struct scrub_state state = s->state;
    s->dirty = false;
    pthread_mutex_unlock(&s->lock);
    int status = write_record(s, &state);
    if (status < 0)
        report_warn("cannot record the scrub's result in %s/scrub: %s", s->options.data_dir,
                    strerror(-status));
    pthread_mutex_lock(&s->lock);
}

static void schedule(struct scrubber *s)
{
    uint64_t interval_ms = s->options.interval_ms, wait_ms = 0;
    uint64_t now_ms = clock_real_ns() / 1000000, ended_ms = (uint64_t)s->state.ended_s * 1000;
    uint64_t age_ms = now_ms > ended_ms ? now_ms - ended_ms : 0;
    if (s->state.result != SCRUB_RESULT_FAILED && age_ms < interval_ms)
        wait_ms = interval_ms - age_ms;
    if (wait_ms < SOON_MS)
        wait_ms = interval_ms < SOON_MS ? interval_ms : SOON_MS;
    s->due_us = interval_ms ? clock_mono_us() + wait_ms * 1000 : UINT64_MAX;
}

static bool is_requested(const struct scrubber *s)
{
    return s->state.requested_round > s->state.answered_round;
}

/* A request restarts a background scrub; during a requested one it waits. */
static bool must_restart(const struct scrubber *s, bool background)
{
    return s->closing || s->replaced || (background && is_requested(s));
}

static void pause_after_step(struct scrubber *s, uint64_t step_us)
{
    uint64_t pause_us = LEAST_PAUSE_US + PAUSE_FACTOR * step_us;
    uint64_t until_us = clock_mono_us() + (pause_us < MOST_PAUSE_US ? pause_us : MOST_PAUSE_US);
    while (!must_restart(s, true) && thread_wait_until(&s->changed, &s->lock, until_us))
        continue;
}

static enum scrub_result report_result(const struct scrubber *s, int status, uint64_t ms)
{
    const char *dir = s->options.data_dir;
    if (status == 0) {
        report_info("scrub completed in %.1f s: no corruption found", (double)ms / 1000);
        return SCRUB_RESULT_OK;
    }
    if (status == SCRUB_MISMATCH) {
        report_error("scrub: %s/store.db is corrupt: its rows do not match its fingerprint. This "
                     "node stops serving until it is repaired",
                     dir);
        return SCRUB_RESULT_MISMATCH;
    }
    if (status == -EUCLEAN) {
        report_error("scrub: %s/store.db has a corrupt page", dir);
        return SCRUB_RESULT_CORRUPT;
    }
    report_error("scrub: cannot check %s/store.db: %s", dir, strerror(-status));
    return SCRUB_RESULT_FAILED;
}

/* Only a scrub that passes, or a repair, withdraws a finding. */
static void finish(struct scrubber *s, int status, uint64_t ms)
{
    enum scrub_result result = report_result(s, status, ms), before = s->state.result;
    bool stands = (result == SCRUB_RESULT_FAILED && scrub_found_corruption(before)) ||
                  (result == SCRUB_RESULT_CORRUPT && before == SCRUB_RESULT_MISMATCH);
    s->state.result = stands ? before : result;
    s->state.error = status;
    s->state.ended_s = (int64_t)(clock_real_ns() / 1000000000);
    s->state.duration_ms = ms;
    s->dirty = s->state.result != SCRUB_RESULT_FAILED;
    schedule(s);
}

static void scrub(struct scrubber *s)
{
    bool background = !is_requested(s);
    uint64_t round = s->state.requested_round, started_us = clock_mono_us();
    unsigned percent = 0;
    int status = SCRUB_MORE;
    s->replaced = false;
    s->state.running = true;
    while (status == SCRUB_MORE && !must_restart(s, background)) {
        s->state.percent = percent;
        pthread_mutex_unlock(&s->lock);
        uint64_t step_started_us = clock_mono_us();
        status = store_scrub_step(s->options.store, SCRUB_STEP_ROWS, &percent);
        pthread_mutex_lock(&s->lock);
        if (background && status == SCRUB_MORE)
            pause_after_step(s, clock_mono_us() - step_started_us);
    }
    s->state.running = false;
    s->state.percent = 0;
    if (status != SCRUB_MORE && status != -ECANCELED && !s->replaced) {
        finish(s, status, (clock_mono_us() - started_us) / 1000);
        s->state.answered_round = round;
        s->options.on_result(s->options.ctx);
    }
    pthread_mutex_unlock(&s->lock);
    store_scrub_cancel(s->options.store);
    pthread_mutex_lock(&s->lock);
}

static void *scrubber_thread(void *arg)
{
    struct scrubber *s = arg;
    pthread_mutex_lock(&s->lock);
    while (s->dirty || !s->closing) {
        if (s->dirty)
            save(s);
        else if (is_requested(s) || clock_mono_us() >= s->due_us)
            scrub(s);
        else
            thread_wait_until(&s->changed, &s->lock, s->due_us);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/* ---- Other threads ---- */

struct scrubber *scrubber_open(const struct scrubber_options *options)
{
    struct scrubber *s = memory_zalloc(sizeof(*s));
    s->options = *options;
    load(s);
    schedule(s);
    if (s->state.result == SCRUB_RESULT_FAILED)
        s->due_us = 0;
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    thread_start(&s->thread, "scrub", scrubber_thread, s);
    return s;
}

void scrubber_close(struct scrubber *s)
{
    pthread_mutex_lock(&s->lock);
    s->closing = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    store_scrub_interrupt(s->options.store); /* a restart in place is silent meanwhile */
    pthread_join(s->thread, NULL);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
    memory_free(s);
}

void scrubber_request(struct scrubber *s, uint64_t round)
{
    pthread_mutex_lock(&s->lock);
    if (round > s->state.requested_round) {
        s->state.requested_round = round;
        pthread_cond_signal(&s->changed);
    }
    pthread_mutex_unlock(&s->lock);
}

void scrubber_store_replaced(struct scrubber *s)
{
    pthread_mutex_lock(&s->lock);
    s->replaced = true;
    if (scrub_found_corruption(s->state.result)) {
        s->state.result = SCRUB_RESULT_REPAIRED;
        s->dirty = true;
    }
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

struct scrub_state scrubber_state(struct scrubber *s)
{
    pthread_mutex_lock(&s->lock);
    struct scrub_state state = s->state;
    pthread_mutex_unlock(&s->lock);
    return state;
}
