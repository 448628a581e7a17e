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
#include "cluster/restarts.h"
#include "oracle/buffered_promises.h"
#include "oracle/buffered_verdicts.h"
#include "oracle/excuses.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

/* A node needs a moment to notice that a fault has ended. */
enum { RECOVERY_US = 500 * MS };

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
            return true;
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

static bool has_quota(const struct call *change)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (strcmp(call->name, "set-volume") == 0 && call->begin.order < change->end.order &&
            buffered_volume_of(call->path) == buffered_volume_of(change->path))
            return true;
    return false;
}

static bool explains(const struct call *call)
{
    const char *row;
    switch (-call->result) {
    case EIO:
        return verdict_of(call, &row) != TRUTH_NO && excused(row);
    case EROFS:
        return call_may_change(call) && waits_for_writer(call) && excused("writer-unreachable");
    case ETIMEDOUT:
        return waits_for_writer(call) && excused("writer-unreachable");
    case ESTALE:
        return may_use_lost_name(call) && excused("creation-lost");
    case ENOENT:
        return call_may_change(call) && may_use_lost_name(call) && excused("name-lost");
    case EDQUOT:
        return call_may_change(call) && has_quota(call) && excused("quota");
    default:
        return false;
    }
}

/* ---- Who is told ---- */

static bool may_lose_locks(const struct process_record *session, const struct call *call)
{
    list_for_each_entry (const struct loss, loss, &losses, link)
        list_for_each_entry (const struct process_record, process, &history.processes, link)
            if (loss->node == call->node && history_session(process, loss->at) == session &&
                verdict_is_victim(loss, process) != TRUTH_NO)
                return true;
    return restarts_crashed_between(call->node, 0, call->end.us);
}

/* The fence's errors are another topic's. */
static bool may_be_fenced(const struct call *call)
{
    const struct process_record *session = history_session(call->process, call->begin);
    bool has_locked = false, has_rival = false;
    list_for_each_entry (const struct call, lock, &history.calls, link) {
        if (lock->kind != CALL_LOCK || lock->begin.order > call->end.order)
            continue;
        has_locked |= history_session(lock->process, lock->begin) == session;
        has_rival |= lock->node != call->node;
    }
    return has_locked && (has_rival || may_lose_locks(session, call));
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
