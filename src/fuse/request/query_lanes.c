/* SPDX-License-Identifier: MIT */
#include "fuse/request/query_lanes.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/map.h"
#include "store/sqlite/readers.h"
#include "store/sqlite/waiting.h"

enum { LONG_US = 250 * 1000 };

static_assert(QUERY_POOL_THREADS + 4 <= READERS_MOST,
              "the loop, and the threads of clients, history and inotify find a connection too");

/* libuv has no other setting for it, and reads this one when the pool is first used. */
void query_lanes_size_pool(void)
{
    char threads[16];
    snprintf(threads, sizeof(threads), "%d", QUERY_POOL_THREADS);
    setenv("UV_THREADPOOL_SIZE", threads, 1);
}

void query_lanes_init(struct query_lanes *lanes, uv_loop_t *loop)
{
    *lanes = (struct query_lanes){.loop = loop};
    list_init(&lanes->running);
    for (int lane = 0; lane < QUERY_LANES; lane++)
        list_init(&lanes->queued[lane]);
}

static void start_next(struct query_lanes *lanes, enum query_lane lane);

static void on_done(uv_work_t *work, int status)
{
    (void)status;
    struct query_job *job = map_entry(work, struct query_job, work);
    if (job->lane != QUERY_CONTROL) {
        list_remove(&job->link);
        job->lanes->running_count[job->lane]--;
        start_next(job->lanes, job->lane);
    }
    job->done(work);
}

static void run(uv_work_t *work)
{
    struct query_job *job = map_entry(work, struct query_job, work);
    waiting_publish(&job->since_us);
    job->run(work);
    waiting_publish(NULL);
}

static void start(struct query_job *job)
{
    job->since_us = job->began_us = clock_mono_us();
    uv_queue_work(job->lanes->loop, &job->work, run, on_done);
}

static void start_next(struct query_lanes *lanes, enum query_lane lane)
{
    if (lanes->running_count[lane] == QUERY_LANE_WIDTH || list_is_empty(&lanes->queued[lane]))
        return;
    struct query_job *job =
        list_entry(list_pop_front(&lanes->queued[lane]), struct query_job, link);
    lanes->running_count[lane]++;
    list_push_back(&lanes->running, &job->link);
    start(job);
}

void query_lanes_submit(struct query_lanes *lanes, struct query_job *job)
{
    job->lanes = lanes;
    job->began_us = 0;
    if (job->lane == QUERY_CONTROL) {
        start(job);
        return;
    }
    list_push_back(&lanes->queued[job->lane], &job->link);
    start_next(lanes, job->lane);
}

uint64_t query_lanes_still_since_us(const struct query_job *job)
{
    if (job->began_us)
        return job->since_us;
    uint64_t latest_us = 0;
    list_for_each_entry (const struct query_job, ahead, &job->lanes->running, link) {
        uint64_t since_us = ahead->since_us;
        if (ahead->lane != job->lane)
            continue;
        if (since_us == 0)
            return 0;
        latest_us = since_us > latest_us ? since_us : latest_us;
    }
    return latest_us;
}

bool query_lanes_are_busy(const struct query_lanes *lanes, uint64_t now_us)
{
    for (int lane = 0; lane < QUERY_LANES; lane++)
        if (!list_is_empty(&lanes->queued[lane]))
            return true;
    const struct query_job *oldest =
        list_entry(list_first(&lanes->running), struct query_job, link);
    return oldest && now_us > oldest->began_us + LONG_US;
}
