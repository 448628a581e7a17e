/* SPDX-License-Identifier: MIT */
/*
 * keeper.c - the keeper thread: takes away the files that the log no longer needs, and makes the
 * next ones before they are needed.
 *
 * Segments go oldest first, and each name is gone from the disk before the next one is touched: a
 * crash leaves a log without a gap, which begins a little earlier.
 *
 * Two files are made ahead, so that the writer never waits for zeroes: first the reserve, which
 * only a full disk needs (roll.c), then, once the segment at hand is filling up, a spare, which is
 * the next one. A node with nothing to write makes neither again. When the spare cannot be made, or
 * the reserve had to be begun, the log is full: on_space() says so, and says so again once both
 * are there. Until then it is tried every second, and at once when a segment was removed.
 * A log without a reserve recycles that segment as one, so deletes go on without any free space.
 *
 * A *cramped* log, whose disk is too small for three files beside the store, has no spare. Its
 * reserve is its next segment, and is always the previous one recycled. It is full if that is not
 * free by the time that the segment at hand is nearly used up.
 *
 * Written zeroes save each sync a change of metadata, and double the bytes that go to the disk.
 * That pays only for small batches. So after a segment of large ones, the spare is only allocated.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/thread.h"
#include "disk/disk_error.h"
#include "raft/log/log_state.h"

enum { RETRY_US = 1000 * 1000, BULK_BATCH_BYTES = 96 * 1024 };

/* Under the lock, given up meanwhile. */
static void remove_oldest(struct raft_log *log)
{
    uint64_t number = log->oldest_file;
    bool recycle = !log->has_reserve;
    pthread_mutex_unlock(&log->lock);
    int status = segment_remove(log->dir, number, recycle);
    if (status == 0 || status == -ENOENT) {
        status = 0;
        log_sync_dir(log);
    } else {
        log_report_failure(log, &log->keeper_reported_us, "a segment cannot be removed", status);
        log_pause_before_retry();
    }
    pthread_mutex_lock(&log->lock);
    if (status == 0)
        log->oldest_file++;
}

/* Under the lock, given up meanwhile. */
static void tell_space(struct raft_log *log, bool full)
{
    log->full = full;
    pthread_cond_signal(&log->writer_wanted);
    pthread_mutex_unlock(&log->lock);
    if (log->options.on_space)
        log->options.on_space(log->options.ctx, full);
    pthread_mutex_lock(&log->lock);
}

/* Gentle only while the writer is far from needing the file. */
static enum segment_pace choose_pace(void *ctx)
{
    struct raft_log *log = ctx;
    pthread_mutex_lock(&log->lock);
    bool urgent = log->full || !log->has_reserve ||
                  log->offset + log->queued_bytes > log->options.segment_bytes / 2;
    bool bulk = log->batch_count && log->batch_bytes / log->batch_count >= BULK_BATCH_BYTES;
    enum segment_pace pace = log->keeper_closing ? SEGMENT_STOP
                             : bulk              ? SEGMENT_BULK
                             : urgent            ? SEGMENT_HURRY
                                                 : SEGMENT_GENTLE;
    pthread_mutex_unlock(&log->lock);
    return pace;
}

/* Under the lock, given up meanwhile: a file that should be made ahead cannot be. */
static void await_room(struct raft_log *log)
{
    if (!log->full && !log->lost && (log->in_reserve || log->spare_wanted))
        tell_space(log, true);
    if (!log->keeper_closing)
        thread_wait_until(&log->keeper_wanted, &log->lock, clock_mono_us() + RETRY_US);
}

/* Under the lock, given up meanwhile. */
static void make(struct raft_log *log, bool reserve)
{
    pthread_mutex_unlock(&log->lock);
    int status = segment_make(log->dir, reserve ? SEGMENT_RESERVE : SEGMENT_SPARE,
                              log->options.segment_bytes, choose_pace, log);
    if (status == -ENOENT) {
        raft_log_check(log); /* it was deleted while it was being made, and is no lack of space */
        status = log->lost ? -ECANCELED : status;
    }
    if (status < 0 && status != -ECANCELED) {
        status = disk_error_refine(status, log->dir);
        log->creation_error = status;
        log_report_failure(log, &log->keeper_reported_us, "a segment cannot be created", status);
    }
    pthread_mutex_lock(&log->lock);
    if (status < 0) {
        await_room(log);
        return;
    }
    if (reserve) {
        log->has_reserve = true;
        log->in_reserve = false;
    } else {
        log->has_spare = true;
    }
    pthread_cond_signal(&log->writer_wanted);
}

void *log_keeper_run(void *arg)
{
    struct raft_log *log = arg;
    pthread_mutex_lock(&log->lock);
    while (!log->keeper_closing) {
        if (log->lost) {
            pthread_cond_wait(&log->keeper_wanted, &log->lock);
            continue;
        }
        log_drop_segments(log, log->compact_index);
        if (log->oldest_file < log->segments[0].number) {
            remove_oldest(log);
        } else if (log->is_cramped && !log->has_reserve && log->segment_count > 1) {
            await_room(log);
        } else if (!log->has_reserve ||
                   (log->spare_wanted && !log->has_spare && !log->is_cramped)) {
            make(log, !log->has_reserve);
        } else if (log->full) {
            tell_space(log, false);
        } else {
            pthread_cond_wait(&log->keeper_wanted, &log->lock);
        }
    }
    pthread_mutex_unlock(&log->lock);
    return NULL;
}
