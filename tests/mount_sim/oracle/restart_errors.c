/* SPDX-License-Identifier: MIT */
/*
 * restart_errors.c - the errors that a crash or a stop may cause. A restart in place causes none.
 *
 * Whether a gap (cluster/restarts.h) may cost the session or the mount is judged in restart_gaps.c.
 * The oracles of locks and of buffered volumes know who gets EIO afterwards.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>

#include "base/number.h"
#include "cluster/cluster.h"
#include "cluster/host.h"
#include "cluster/log.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "oracle/actions.h"
#include "oracle/buffered_changes.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

/* By then an idle writer's deferred change has been committed, and its rewrite has ended. */
enum { SETTLED_US = 2 * SECOND };

/* By then the loop knows of a stop, and a keeper of an exit. */
enum { NOTICE_US = 100 * MS };

static bool is_taken_over(const struct gap *gap)
{
    return gap->keeps_mount && !gap->is_continued;
}

/* ---- A mount that has ended ---- */

/* A working directory is inherited. */
static uint64_t entered_mount_us(const struct call *call)
{
    if (call->file)
        return call->file->open->begin.us;
    const struct process_record *first = call->process;
    while (first->parent)
        first = first->parent;
    return first->born.us;
}

static bool has_lost_mount(const struct call *call)
{
    return restarts_unmounted_between(call->node, entered_mount_us(call), call->end.us);
}

/* ---- Requests in flight ---- */

/* Then an open with O_WRONLY empties the file itself. */
static bool may_find_parts(const struct call *open)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if ((call->kind == CALL_WRITE || call->kind == CALL_TRUNCATE ||
             call->kind == CALL_ALLOCATE) &&
            call->begin.order < open->end.order && paths_are_connected(open->path, call->path))
            return true;
    return false;
}

static bool is_change(const struct call *call, const struct call_request *request)
{
    switch (request->opcode) {
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
    case FUSE_READ:
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return false;
    case FUSE_WRITE: /* also that of a transaction which only reads */
        return true;
    case FUSE_OPEN:
        return (call->flags & O_TRUNC) && ((call->flags & (O_ACCMODE | O_APPEND)) != O_WRONLY ||
                                           may_find_parts(call) || open_may_be_io_uring(call));
    default:
        return call_may_change(call);
    }
}

/* A stop that counts as a crash is one too. A mount may end with a later daemon of the gap. */
static unsigned count_crashes(int node, const struct call_request *request)
{
    unsigned count = 0;
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == node && (is_taken_over(gap) || gap->crashes > 1) &&
            request->read_us <= gap->served_us && request->answered_us >= gap->began_us)
            count += gap->crashes + (gap->cause == GAP_PLANNED_STOP);
    return count;
}

/* The keeper begins a second after the kill. */
static bool is_failed_by_keeper(int node, const struct call_request *request)
{
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == node && request->answered_us >= gap->began_us + SECOND &&
            request->answered_us <= gap->stuck_until_us + NOTICE_US)
            return true;
    return false;
}

static bool was_in_flight(const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link) {
        if (request->error != call->result)
            continue;
        if (is_failed_by_keeper(call->node, request))
            return excused("daemon-stuck");
        const unsigned crashes = count_crashes(call->node, request);
        if (crashes > 0 && call->result == -ETIMEDOUT && is_change(call, request))
            return excused("change-at-crash");
        if (crashes > 1)
            return excused("read-at-two-crashes");
    }
    return false;
}

/* ---- What only the dead daemon knew ---- */

/* False: its effect was complete before the file was opened. That of a descriptor may come late. */
static bool may_follow_open(const struct call *call, const struct open_record *file)
{
    return call->file || call->result < 0 || call->end.order > file->open->begin.order ||
           schedule_is_buffered(history.schedule, file->open->path);
}

/* A file that was renamed may have been removed under its new name. */
static bool may_be_removed(const struct open_record *file, const struct gap *gap)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_may_remove(call) && call_names(call, file->open->path) &&
            call->begin.us <= gap->served_us && may_follow_open(call, file))
            return true;
    return false;
}

static bool begins_value(const struct call *call)
{
    if (call->kind == CALL_OPEN)
        return call->file->was_created || (call->flags & O_TRUNC);
    return call->kind == CALL_TRUNCATE && call->length == 0;
}

/* Its change was deferred, or its rewrite in progress. */
static bool may_be_writing_value(const struct open_record *file, const struct gap *gap)
{
    bool is_writing = false, has_failed = false;
    uint64_t active_us = 0;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->file != file || call->begin.us > gap->served_us)
            continue;
        const bool has_succeeded = call->result >= 0 && call->end.us < gap->began_us;
        const bool ends_value = call->kind == CALL_FSYNC ||
                                (call->kind == CALL_WRITE && (file->open->flags & O_APPEND));
        is_writing = begins_value(call) || (is_writing && !(ends_value && has_succeeded));
        has_failed |= call->result < 0 && call->end.us < gap->began_us;
        if (call->end.us < gap->began_us || call->begin.us < gap->gone_us)
            active_us = call->end.us > active_us ? call->end.us : active_us;
    }
    return is_writing &&
           (has_failed || active_us + SETTLED_US > gap->began_us ||
            schedule_is_buffered(history.schedule, file->open->path) || fault_record(1) != NULL);
}

static bool has_changed(const struct call *read)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_may_change(call) && call->path && paths_are_connected(read->path, call->path) &&
            call->begin.order < read->end.order && may_follow_open(call, read->file))
            return true;
    return false;
}

/* Calls wait for a store that is behind for twice the timeout, or until the next gap. */
static bool is_store_behind(const struct call *call, const struct gap *gap)
{
    const uint64_t wait_us = 2 * (uint64_t)hosts[call->node].options.timeout_ms * MS;
    const uint64_t caught_up_us = min_of(gap->served_us + delays_longest_us(), call->end.us);
    if (call->kind != CALL_READ && call->kind != CALL_STAT && call->kind != CALL_OTHER_READ &&
        strcmp(call->name, "copy") != 0)
        return false;
    if (restarts_paused_between(call->node, gap->served_us + 1, caught_up_us))
        return true;
    const bool has_waited = call->end.us + NOTICE_US >= gap->served_us + wait_us ||
                            restarts_paused_between(call->node, gap->served_us + 1, call->end.us);
    return has_waited && cluster_was_troubled(call->node, gap->served_us, call->end.us);
}

static bool is_stale(const struct call *call)
{
    const struct open_record *file = call->file;
    list_for_each_entry (const struct gap, gap, &gaps, link) {
        if (gap->node != call->node || !is_taken_over(gap) || file->opened_us > gap->served_us ||
            call->end.us < gap->began_us)
            continue;
        if (may_be_writing_value(file, gap))
            return excused("value-at-crash");
        if (may_be_removed(file, gap) || file->open->path[0] == '.')
            return excused("removed-at-crash");
        if (call->kind == CALL_READ && call->offset > 0 && has_changed(call))
            return excused("version-at-crash");
        if (is_store_behind(call, gap))
            return excused("store-behind");
    }
    return false;
}

/* Such a step records its open, read and close as one call. */
static bool had_special_file_open(const struct call *call)
{
    const bool uses_one =
        !call->path || strcmp(call->name, "txn") == 0 || strcmp(call->name, "set-volume") == 0;
    return uses_one && restarts_crashed_between(call->node, call->begin.us, call->end.us) &&
           excused("removed-at-crash");
}

static bool has_caught_up(const struct gap *gap, uint64_t by_us)
{
    for (uint64_t i = 1; i <= log_last_index(); i++)
        if (log_entry(i)->committed_us > gap->gone_us &&
            log_entry(i)->applied_us[gap->node] < by_us)
            return true;
    return false;
}

/* It is answered by a store that the crash has set back, perhaps to a new file's empty state. */
static bool may_miss_change(const struct call *call)
{
    const bool misses = call->result == -ENOENT || (call->kind == CALL_STAT && call->result == 0);
    if (!misses || history.schedule->cluster.consistency != CONSISTENCY_FALLBACK ||
        !cluster_was_troubled(call->node, call->begin.us, call->end.us))
        return false;
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == call->node && gap->crashes && gap->served_us <= call->end.us &&
            !has_caught_up(gap, call->begin.us))
            return true;
    return false;
}

/* ---- The topic ---- */

static bool explains(const struct call *call)
{
    switch (-call->result) {
    case ENOTCONN:
    case ECONNABORTED:
        return has_lost_mount(call) && excused("mount-ended");
    case ETIMEDOUT:
    case EINTR:
        return was_in_flight(call);
    case ESTALE:
        return call->file ? is_stale(call) : had_special_file_open(call);
    default:
        return false;
    }
}

static enum fate fate(const struct call *call)
{
    if (may_miss_change(call) && excused("fallback-after-crash"))
        return FATE_UNKNOWN;
    /* A stopping daemon cannot drop the file's cached pages any more, and then says so. */
    const struct call_request *last =
        list_entry(list_last(&call->requests), const struct call_request, link);
    const bool is_refused = call->result == -ENOTCONN && last && last->error == -ENOTCONN;
    return is_refused && call->kind == CALL_WRITE && excused("write-at-stop") ? FATE_UNKNOWN
                                                                              : FATE_AS_RETURNED;
}

/* Then it has sent a command to take its turn. */
static bool may_meet_rewrite(const struct call *call)
{
    list_for_each_entry (const struct call, other, &history.calls, link) {
        const bool may_rewrite = other->kind == CALL_OPEN || other->kind == CALL_TRUNCATE;
        if (may_rewrite && call_may_change(other) && other->begin.order < call->end.order &&
            paths_are_connected(call->path, other->path))
            return true;
    }
    return false;
}

/* Only a change that was sent may fail. */
static void judge_stop(const struct gap *gap, const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link) {
        const bool is_void =
            request->error == -EROFS || (request->error == -ETIMEDOUT && !call_may_change(call));
        if (is_void && strcmp(call->name, "list-locks") == 0 && excused("listing-at-stop"))
            continue;
        if (is_void && request->error == -ETIMEDOUT && call->transaction &&
            may_meet_rewrite(call) && excused("transaction-at-stop"))
            continue;
        if (request->error == -EROFS &&
            (call_meets_queue(call) || buffered_volume_of(call->path)) && excused("queue-at-stop"))
            continue;
        if (request->error == -EROFS && call->kind == CALL_WRITE &&
            request->answered_us > gap->began_us && request->answered_us < gap->gone_us &&
            cluster_lost_leader_between(call->node, request->read_us, request->answered_us) &&
            excused("write-before-leader-is-missed"))
            continue;
        if (is_void && call->kind != CALL_LOCK && request->error == call->result &&
            request->answered_us > gap->began_us + NOTICE_US &&
            request->answered_us < gap->gone_us &&
            !(request->answered_us <= request->invalidation_waited_us + NOTICE_US &&
              excused("stop-waits-for-the-kernel")))
            fail("a planned stop does not leave a call to the next daemon: %s gives %s",
                 call_text(call), result_text(call->result));
    }
}

static void judge(void)
{
    list_for_each_entry (const struct gap, gap, &gaps, link)
        list_for_each_entry (const struct call, call, &history.calls, link)
            if (gap->cause == GAP_PLANNED_STOP && gap->is_continued && call->node == gap->node)
                judge_stop(gap, call);
}

const struct topic restart_errors_topic = {.explains = explains, .fate = fate, .judge = judge};
