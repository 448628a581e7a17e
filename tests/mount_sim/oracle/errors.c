/* SPDX-License-Identifier: MIT */
/*
 * errors.c - every error has a cause. The causes here are those of any call: a signal, a node that
 * cannot count on the cluster, and full disks. Other topics know further ones.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "cluster/cluster.h"
#include "cluster/fault.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "oracle/actions.h"
#include "oracle/calm.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"
#include "oracle/process_tree.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

/* A node needs a moment to notice that a fault has ended. */
enum { RECOVERY_US = 500 * MS };
enum { DEFAULT_TIMEOUT_US = 5 * SECOND, STEP_US = 50 * MS, LINE_US = 4 * SECOND };

static uint64_t cluster_timeout_us(void)
{
    const uint32_t timeout_ms = history.schedule->cluster.timeout_ms;
    return timeout_ms ? (uint64_t)timeout_ms * MS : DEFAULT_TIMEOUT_US;
}

/* Requests fail only once their node has been without the cluster for its timeout. */
static bool was_troubled(const struct call *call)
{
    const uint64_t timeout_us = cluster_timeout_us();
    const struct call *first = call->kind == CALL_CLOSE ? call->file->open : call;
    uint64_t troubled_us = 0;
    for (uint64_t at_us = excess_of(first->begin.us, timeout_us + SECOND); at_us <= call->end.us;
         at_us += STEP_US)
        troubled_us += cluster_was_troubled(call->node, at_us, at_us + STEP_US) ? STEP_US : 0;
    return troubled_us + RECOVERY_US >= timeout_us &&
           cluster_was_troubled(call->node, excess_of(call->begin.us, RECOVERY_US), call->end.us);
}

/* A close reports a failed commit of its file's deferred change, which may have come earlier. */
static bool has_met_full_disks(const struct call *call)
{
    const struct moment from = call->kind == CALL_CLOSE ? call->file->open->begin : call->begin;
    return delays_include_full_disks(excess_of(from.us, RECOVERY_US), call->end.us);
}

static bool may_be_resent(struct moment from, struct moment until)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->fault.kind != FAULT_FULL && record->began_us <= until.us &&
            record->ended_us >= excess_of(from.us, RECOVERY_US))
            return true;
    return calm_has_upgrade((struct span){excess_of(from.us, RECOVERY_US), until.us});
}

/* Full disks refuse a command that is sent again, while its first copy may still arrive. */
static bool is_left_in_doubt(const struct call *call)
{
    return may_be_resent(call->file ? call->file->open->begin : call->begin, call->end) &&
           has_met_full_disks(call);
}

/* An exit hides the result of its close. */
static bool has_timed_out(const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link)
        if (request->error == -ETIMEDOUT)
            return true;
    return false;
}

/* The node takes that timeout for a loss of contact, until it hears from the cluster. */
static bool follows_doubt(const struct call *call)
{
    const uint64_t unheard_us =
        cluster_was_troubled(call->node, excess_of(call->begin.us, RECOVERY_US), call->end.us)
            ? cluster_timeout_us()
            : RECOVERY_US;
    list_for_each_entry (const struct call, other, &history.calls, link)
        if (other != call && other->node == call->node && has_timed_out(other) &&
            call_may_change(other) && other->begin.us + cluster_timeout_us() <= call->end.us &&
            other->end.us + max_of(unheard_us, (uint64_t)RECOVERY_US) >= call->begin.us &&
            is_left_in_doubt(other))
            return true;
    return false;
}

/* A deadline or an unlock commits a deferred change, and reports no timeout. */
static bool follows_deferred_doubt(const struct call *call)
{
    list_for_each_entry (const struct open_record, file, &history.files, link) {
        const struct call *open = file->open;
        if (open->node == call->node && (open->flags & O_ACCMODE) == O_WRONLY &&
            (open->flags & O_TRUNC) && open->begin.us + cluster_timeout_us() <= call->end.us &&
            file_closed_us(file) >= excess_of(call->begin.us, RECOVERY_US) &&
            may_be_resent(open->begin, call->end) &&
            delays_include_full_disks(excess_of(open->begin.us, RECOVERY_US), call->end.us))
            return true;
    }
    return false;
}

/* The daemon between the two gaps has found no leader yet. */
static bool follows_stop_and_restart(const struct call *call)
{
    const struct gap *before = NULL;
    list_for_each_entry (const struct gap, gap, &gaps, link) {
        if (gap->node != call->node)
            continue;
        if (before && before->cause == GAP_PLANNED_STOP && gap->cause == GAP_RESTART &&
            excess_of(gap->began_us, RECOVERY_US) <= before->served_us &&
            before->began_us + cluster_timeout_us() <= call->end.us + RECOVERY_US &&
            gap->served_us <= call->end.us &&
            excess_of(call->begin.us, RECOVERY_US) <= gap->served_us)
            return true;
        before = gap;
    }
    return false;
}

static bool is_delayed(const struct call *call, const char *excuse)
{
    if (was_troubled(call) || is_left_in_doubt(call))
        return excused(excuse);
    if (follows_stop_and_restart(call))
        return excused("restart-after-stop");
    return (follows_doubt(call) || follows_deferred_doubt(call)) && excused("refused-after-doubt");
}

static bool has_met_slow_disk(const struct call *call)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->fault.kind == FAULT_SLOW && record->began_us <= call->end.us &&
            record->ended_us >= call->begin.us)
            return true;
    return false;
}

/* A troubled node cannot end its rewrite, and a leader that applies nothing does not see it. */
static bool has_stood_in_line(const struct call *call)
{
    if (!call->path || call->end.us - call->begin.us < LINE_US + 2 * cluster_timeout_us() ||
        !has_met_slow_disk(call))
        return false;
    list_for_each_entry (const struct call, rival, &history.calls, link)
        if (rival->node != call->node && rival->path && call_may_change(rival) &&
            rival->begin.order < call->end.order && paths_are_connected(call->path, rival->path) &&
            cluster_was_troubled(rival->node, call->begin.us, call->end.us))
            return true;
    return false;
}

/* It may have landed on another value, and then have met full disks or a signal. */
static bool may_fail_to_restore(const struct call *write)
{
    if (write->kind != CALL_WRITE || (write->file->open->flags & O_APPEND) ||
        !(write->was_signalled || has_met_full_disks(write)))
        return false;
    list_for_each_entry (const struct call, other, &history.calls, link) {
        const bool empties = other->kind == CALL_TRUNCATE || other->transaction ||
                             (other->kind == CALL_OPEN && (other->flags & O_TRUNC));
        if (empties && other->file != write->file && other->begin.order < write->end.order &&
            (other->file ? holder_last_gone(other->file) : other->end).order >
                write->file->open->begin.order &&
            paths_are_connected(write->path, other->path))
            return true;
    }
    return false;
}

static bool may_claim_region(const struct call *call)
{
    return call->kind == CALL_OPEN && (call->flags & O_ACCMODE) == O_RDWR &&
           strstr(call->path, "__db.");
}

static bool has_met_region_in_use(const struct call *open)
{
    list_for_each_entry (const struct call, other, &history.calls, link)
        if (may_claim_region(open) && may_claim_region(other) && other->result >= 0 &&
            other->node != open->node && other->begin.order < open->end.order &&
            paths_are_connected(open->path, other->path))
            return true;
    return false;
}

static bool explains(const struct call *call)
{
    const bool changes = call_may_change(call);
    switch (-call->result) {
    case EINTR:
        return call->was_signalled && excused("killed");
    case EBADF: /* the kernel's own answer, as for a descriptor that came over a socket */
        return call->kind == CALL_WRITE && call->file &&
               (call->file->open->flags & O_ACCMODE) == O_RDONLY && list_is_empty(&call->requests);
    case ETIMEDOUT:
        return is_delayed(call, changes ? "change-times-out" : "read-times-out") ||
               (has_stood_in_line(call) && excused("line-stands")) ||
               (may_fail_to_restore(call) && excused("restoring-fails"));
    case EAGAIN:
        return has_met_region_in_use(call) && excused("region-in-use");
    case EROFS:
        return changes && is_delayed(call, "change-not-sent");
    case ENOSPC:
        return changes && has_met_full_disks(call) && excused("disks-full");
    default:
        return false;
    }
}

static void judge(void)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->result < 0 && !topics_explain(call))
            fail("an error has no cause: %s gives %s", call_text(call), result_text(call->result));
}

const struct topic errors_topic = {.explains = explains, .judge = judge};
