/* SPDX-License-Identifier: MIT */
/*
 * buffered.c - the oracle's topic for buffered volumes.
 *
 *     buffered_changes    which changes were accepted, and which are lost
 *     buffered_promises   when they must be durable, and when they may be lost
 *     buffered_verdicts   which calls must fail after a loss, and which must not
 *
 * This file tells the order of calls what a loss takes away: everything that the writer has done in
 * the volume from its first lost change on. So a gap in what remains has no order.
 */
#include <errno.h>
#include <string.h>

#include "base/number.h"
#include "cluster/host.h"
#include "cluster/restarts.h"
#include "oracle/buffered_promises.h"
#include "oracle/buffered_verdicts.h"
#include "oracle/excuses.h"
#include "oracle/quotas.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

/* A node needs a moment to notice that a fault has ended. */
enum { RECOVERY_US = 500 * MS, STEP_US = 50 * MS };

/* ---- What a loss takes away ---- */

static enum fate fate_by_grant(const struct grant *grant, const struct call *call)
{
    const struct moment from = grant->first_lost->at, until = grant->undone;
    const struct call *open = call->file ? call->file->open : call;
    if (call->end.order < from.order || open->begin.order > until.order)
        return FATE_AS_RETURNED;
    const bool only_looks =
        !call_may_change(call) || call->result == -ENOENT || call->result == -EEXIST;
    if (only_looks) /* its trust has ended before the revocation */
        return open == call && grant->end && grant->end->committed_us < call->begin.us
                   ? FATE_AS_RETURNED
                   : FATE_UNKNOWN;
    if (call->result < 0)
        return FATE_AS_RETURNED;
    return call->begin.order > from.order && call->end.order < until.order ? FATE_ABSENT
                                                                           : FATE_UNKNOWN;
}

static enum fate fate(const struct call *call)
{
    enum fate fate = FATE_AS_RETURNED;
    list_for_each_entry (const struct grant, grant, &grants, link)
        if (grant->first_lost && grant->node == call->node &&
            grant->volume == buffered_volume_of(call->path))
            fate = (enum fate)max_of(fate, fate_by_grant(grant, call));
    return fate;
}

/* ---- Errors ---- */

/* A wait for a writer fails only after a whole timeout, to which any node's faults can add. */
static bool has_waited_long(const struct call *call)
{
    const uint64_t timeout_us = (uint64_t)hosts[call->node].options.timeout_ms * MS;
    const struct call *first = call->kind == CALL_CLOSE ? call->file->open : call;
    uint64_t troubled_us = RECOVERY_US;
    for (uint64_t us = excess_of(first->begin.us, timeout_us + SECOND); us <= call->end.us;
         us += STEP_US) {
        bool is_troubled = false;
        for (int node = 0; node < NODES; node++)
            is_troubled |= cluster_was_troubled(node, us, us + STEP_US) ||
                           restarts_paused_between(node, us, us + STEP_US);
        troubled_us += is_troubled ? STEP_US : 0;
    }
    return troubled_us >= timeout_us;
}

static bool waits_for_writer(const struct call *call)
{
    const uint64_t from_us = excess_of(call->begin.us, RECOVERY_US);
    list_for_each_entry (const struct grant, grant, &grants, link) {
        if (grant->take->committed_us > call->end.us ||
            (grant->end && grant->end->committed_us < from_us) ||
            !call_may_recall(call, grant->volume))
            continue;
        if (cluster_was_troubled(grant->node, from_us, call->end.us) ||
            restarts_paused_between(grant->node, from_us, call->end.us))
            return has_waited_long(call);
    }
    return false;
}

/* It has begun, or its file was opened, while the node showed a name that is lost. */
static bool may_use_lost_name(const struct call *call)
{
    const struct call *open = call->file ? call->file->open : call;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link) {
        const struct grant *grant = change->grant;
        const bool creates = change->op == COMMAND_CREATE || change->op == COMMAND_MKDIR ||
                             change->op == COMMAND_SYMLINK;
        if (creates && change_is_lost(change) && grant->node == call->node &&
            grant->volume == buffered_volume_of(call->path) &&
            call_overlaps(open, (struct moment){0}, grant->undone) &&
            call->end.order > grant->undone.order)
            return true;
    }
    return false;
}

static bool is_fenced_by_loss(const struct call *call)
{
    list_for_each_entry (const struct loss, loss, &losses, link)
        list_for_each_entry (const struct process_record, process, &history.processes, link)
            if (loss->grant && loss->node == call->node && loss->at.order < call->end.order &&
                verdict_are_related(process, call->process) &&
                verdict_is_victim(loss, process) != TRUTH_NO)
                return verdict_has_locked(call, false);
    return false;
}

static bool explains(const struct call *call)
{
    const char *row;
    switch (-call->result) {
    case EIO:
        if (verdict_of(call, &row) != TRUTH_NO)
            return excused(row);
        return call_may_change(call) && is_fenced_by_loss(call) && excused("victim-loses-locks");
    case EROFS:
        return call_may_change(call) && waits_for_writer(call) && excused("writer-unreachable");
    case ETIMEDOUT:
        return waits_for_writer(call) && excused("writer-unreachable");
    case ESTALE:
        return may_use_lost_name(call) && excused("creation-lost");
    case ENOENT:
        return call_may_change(call) && may_use_lost_name(call) && excused("name-lost");
    case EDQUOT:
        return quota_explains(call);
    default:
        return false;
    }
}

/* ---- Who is told ---- */

/* The fence's errors are another topic's. */
static bool may_be_fenced(const struct call *call)
{
    const bool has_cause =
        verdict_has_locked(call, true) || restarts_crashed_between(call->node, 0, call->end.us);
    return is_fenced_by_loss(call) || (has_cause && verdict_has_locked(call, false));
}

static void check_verdict(const struct call *call)
{
    const char *row;
    const enum truth fails = verdict_of(call, &row);
    if (fails == TRUTH_YES && call->result >= 0)
        fail("%s succeeds after a loss, against the row `%s`", call_text(call), row);
    if (fails == TRUTH_NO && call->result == -EIO && !may_be_fenced(call))
        fail("%s gives EIO, but no loss concerns it", call_text(call));
    if (fails == TRUTH_YES)
        tally("must fail", row);
}

static void judge(void)
{
    buffered_promises_judge();
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->end.order > losses_began_on(call->node).order)
            check_verdict(call);
}

const struct topic buffered_topic = {
    .prepare = buffered_changes_prepare, .explains = explains, .fate = fate, .judge = judge};
