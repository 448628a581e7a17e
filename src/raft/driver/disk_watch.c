/* SPDX-License-Identifier: MIT */
/*
 * disk_watch.c - notifies the core (core/disk.c) and the operator when this node's disk is full or
 * stalled.
 *
 * Full: the log cannot preallocate its next segment (log/keeper.c), or the state machine will have
 * no space for the entries in the log. Entries are applied in order, so a removal after others that
 * do not fit would free nothing: that is why appending stops early.
 *
 * Stalled: the writing thread hangs in a system call and cannot report that. So each step checks
 * how long the oldest write has taken.
 *
 * Lost: a segment (log/presence.c) or another of the node's files is gone. The node reports that.
 */
#include "raft/driver/driver_state.h"

#include "base/clock.h"
#include "base/report.h"
#include "disk/space.h"

enum {
    STALL_US = 1000 * 1000, /* longer than a busy disk takes */
    RECHECK_US = 50 * 1000,
    CHECK_BYTES = 1024 * 1024, /* appended between two checks of the free space */
    REPORT_EVERY_US = 60 * 1000 * 1000,
};

void raft_driver_on_lost(void *ctx)
{
    struct raft_driver *d = ctx;
    atomic_store(&d->log_lost, true);
    uv_async_send(&d->log_async);
}

void raft_driver_check_log(struct raft_driver *d)
{
    raft_log_check(d->log);
}

bool raft_driver_log_is_lost(const struct raft_driver *d)
{
    return atomic_load(&d->log_lost);
}

void raft_driver_abandon_disk(struct raft_driver *d)
{
    d->lost = true;
    raft_note_lost(d->core, clock_boot_us());
}

void raft_driver_on_space(void *ctx, bool full)
{
    struct raft_driver *d = ctx;
    atomic_store(&d->log_full, full);
    uv_async_send(&d->log_async);
}

struct disk_error raft_driver_log_error(const struct raft_driver *d)
{
    struct raft_log_errors errors = raft_log_errors(d->log);
    if (errors.write)
        return disk_error_of(errors.write);
    return disk_error_of(d->told_full && !d->short_of_space ? errors.creation : 0);
}

/* The log reports its other errors itself. */
static void report_full(struct raft_driver *d)
{
    bool was_logged = d->logged_full;
    d->logged_full = d->told_full && !raft_driver_log_error(d).name;
    if (d->logged_full)
        report_warn(
            "disk full: no space in %s for the next log segment. This node will fall behind; if a "
            "majority is full, only deletes succeed. Free up space; the node then resumes",
            raft_log_dir(d->log));
    else if (was_logged)
        report_info("disk space is available again in %s", raft_log_dir(d->log));
    else if (!d->told_full)
        report_info("the log in %s can grow again", raft_log_dir(d->log));
}

static bool is_full(struct raft_driver *d)
{
    return atomic_load(&d->log_full) || d->short_of_space;
}

bool raft_driver_is_crowded(const struct raft_driver *d)
{
    return d->callbacks.is_crowded(d->callbacks.ctx);
}

void raft_driver_tell_disk(struct raft_driver *d)
{
    bool full = is_full(d), news = full != d->told_full;
    if (!d->core || (!news && d->packed == d->told_packed))
        return;
    d->told_full = full;
    d->told_packed = d->packed;
    if (news) {
        report_full(d);
        d->unlooked_bytes = CHECK_BYTES; /* or a node that has recovered would refuse changes */
    }
    bool crowded = full && raft_driver_is_crowded(d);
    raft_driver_step(d,
                     &(struct raft_event){.kind = RAFT_DISK, .disk = {full, !d->packed, crowded}});
}

bool raft_driver_is_full(const struct raft_driver *d)
{
    return d->told_full;
}

bool raft_driver_needs_space(const struct raft_driver *d)
{
    return d->told_full || d->nearly_short;
}

/* Called within a step, so the core is notified by a separate event. */
static void watch_space(struct raft_driver *d, uint64_t now_us)
{
    if (d->unlooked_bytes < CHECK_BYTES && now_us < d->looked_us + RAFT_DRIVER_FULL_US)
        return;
    d->unlooked_bytes = 0;
    d->looked_us = now_us;
    int64_t space =
        d->callbacks.room_bytes(d->callbacks.ctx) - (int64_t)raft_driver_unapplied_bytes(d);
    d->short_of_space = space < (d->short_of_space ? SPACE_RESUME_BYTES : SPACE_FULL_BYTES);
    d->nearly_short = space < SPACE_COMPACT_BYTES;
    /* A segment that is merely late holds up no more than the leader's RAFT_MAX_INFLIGHT_BYTES. */
    int64_t log_space = atomic_load(&d->log_full) ? raft_log_room_bytes(d->log) : INT64_MAX;
    d->packed = space < SPACE_PACKED_BYTES || log_space < SPACE_PACKED_BYTES;
    d->nearly_packed = space < SPACE_NEARLY_PACKED_BYTES || log_space < SPACE_NEARLY_PACKED_BYTES;
    if (is_full(d) != d->told_full || d->packed != d->told_packed)
        uv_async_send(&d->log_async);
}

static void report_still(struct raft_driver *d, uint64_t now_us)
{
    struct disk_watch *w = &d->disk;
    w->told = true;
    w->reported_us = now_us;
    report_warn("disk stalled: write in %s pending for %ju s. Until it completes, this node cannot "
                "vote or acknowledge entries, and transfers leadership if possible. Check the disk",
                raft_log_dir(d->log), (uintmax_t)(now_us - w->since_us) / 1000000);
}

void raft_driver_watch_disk(struct raft_driver *d, uint64_t now_us)
{
    struct disk_watch *w = &d->disk;
    bool waits = d->durable_write < d->last_write;
    if (!waits || !w->waits || d->durable_write > w->durable_write) {
        if (w->told)
            report_info("the disk of %s is responding again", raft_log_dir(d->log));
        w->told = false;
        w->since_us = now_us;
        w->overdue_us = 0;
    } else if (w->overdue_us == 0) {
        /* That it has ended may wait to be read, if this node was stopped: check again. */
        w->overdue_us = now_us >= w->since_us + STALL_US ? now_us : 0;
    } else if (!d->lost && !d->told_full && !raft_log_errors(d->log).write &&
               now_us >= w->overdue_us + RECHECK_US &&
               (w->reported_us == 0 || now_us >= w->reported_us + REPORT_EVERY_US)) {
        report_still(d, now_us);
    }
    watch_space(d, now_us);
    w->waits = waits;
    w->durable_write = d->durable_write;
}
