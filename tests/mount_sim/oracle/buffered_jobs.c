/* SPDX-License-Identifier: MIT */
/*
 * buffered_jobs.c - the row for jobs (buffered_verdicts.h). A job is named by its first process.
 *
 * A caller may have several possible jobs: its parent may exit during the call, or may have exited
 * since the daemon has read its ancestors. The call must fail only if it would in each of them.
 */
#include "base/number.h"
#include "cluster/restarts.h"
#include "oracle/buffered_promises.h"
#include "oracle/buffered_verdicts.h"
#include "schedule/schedule.h"

enum { FAILING_US = 10 * SECOND, MOST_JOBS = 8 };

struct jobs {
    const struct process_record *all[MOST_JOBS];
    int count;
};

static const struct process_record *session_of(const struct call *call)
{
    return history_session(call->process, call->begin);
}

/* ---- Sessions ---- */

/* Whether the session has made a lost change. */
static enum truth is_hit(const struct loss *loss, const struct process_record *session)
{
    enum truth is = TRUTH_NO;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant == loss->grant && change_is_lost(change) && change->maker &&
            history_session(change->maker, change->at) == session)
            is = truth_or(is, truth_of(true, change->is_certain));
    return is;
}

/* Whether a later loss in the volume has hit the call's session before the call's end. */
static bool is_hit_again(const struct loss *loss, const struct call *call)
{
    list_for_each_entry (const struct loss, other, &losses, link)
        if (other->grant && other->grant->volume == loss->grant->volume &&
            other->at.order > loss->at.order && other->at.order < call->end.order &&
            is_hit(other, session_of(call)) != TRUTH_NO)
            return true;
    return false;
}

/* ---- A caller's job ---- */

static bool has_job(const struct jobs *jobs, const struct process_record *job)
{
    for (int i = 0; i < jobs->count; i++)
        if (jobs->all[i] == job)
            return true;
    return false;
}

static void add_job(struct jobs *jobs, const struct process_record *job)
{
    if (!has_job(jobs, job) && jobs->count < MOST_JOBS)
        jobs->all[jobs->count++] = job;
}

static struct moment first_call_of(const struct process_record *process)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->process == process)
            return call->begin;
    return NOT_YET;
}

static struct jobs jobs_of(const struct loss *loss, const struct call *call)
{
    struct jobs jobs = {0};
    for (const struct process_record *p = call->process; p; p = p->parent) {
        const enum truth was_running = verdict_was_running(loss, p);
        if (was_running != TRUTH_NO)
            add_job(&jobs, p);
        if (was_running == TRUTH_YES || !p->parent)
            break;
        if (p->parent->exiting.order < call->end.order)
            add_job(&jobs, session_of(call));
        if (p->parent->ended.order < first_call_of(call->process).order)
            break;
    }
    return jobs;
}

/* Whether the call is one of the job's, and has got EIO before `next`. */
static enum truth has_told(const struct loss *loss, const struct call *call,
                           const struct call *next, const struct process_record *job)
{
    if (session_of(call) != session_of(next))
        return TRUTH_NO;
    const enum truth heard = truth_and(verdict_precedes(call, next), verdict_has_heard(loss, call));
    if (heard == TRUTH_NO)
        return TRUTH_NO;
    const struct jobs jobs = jobs_of(loss, call);
    return truth_and(heard, truth_of(has_job(&jobs, job), jobs.count == 1));
}

/* ---- Removals that start the time afresh ---- */

/* Whether the path led to a file that existed at the loss. */
static enum truth is_older(const struct loss *loss, const struct call *removal, const char *path)
{
    const bool is_initial = schedule_name(history.schedule, path);
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->begin.order < removal->end.order && call_names(call, path) &&
            (call_may_remove(call) ? call->result != -EIO
                                   : !is_initial && call->begin.order < loss->at.order))
            return TRUTH_MAYBE;
    return truth_of(is_initial, true);
}

/* The daemon knows the file's age unless its cache misses, and its memory ends with it. */
static bool may_be_in_doubt(const struct loss *loss, const struct call *removal)
{
    list_for_each_entry (const struct loss, other, &losses, link)
        if (other != loss && other->node == loss->node && other->at.order < removal->end.order)
            return true;
    return !history.schedule->cluster.has_common_paths ||
           restarts_paused_between(loss->node, loss->at.us, removal->end.us);
}

/* Whether it is the job's first refused removal of a file that existed at the loss. */
static enum truth renews(const struct loss *loss, const struct call *removal,
                         const struct process_record *job)
{
    if (!call_removes(removal))
        return truth_of(call_may_remove(removal), false); /* a transaction has one such file */
    enum truth does = truth_of(may_be_in_doubt(loss, removal), false);
    const char *path;
    for (int i = 0; (path = call_path(removal, i)); i++) {
        const enum truth older = is_older(loss, removal, path);
        enum truth is_repeated = TRUTH_NO;
        list_for_each_entry (const struct call, call, &history.calls, link)
            if (call_may_remove(call) && call_names(call, path))
                is_repeated =
                    truth_or(is_repeated,
                             truth_and(has_told(loss, call, removal, job),
                                       truth_of(true, call_removes(call) && older == TRUTH_YES)));
        does = truth_or(does, truth_and(older, truth_not(is_repeated)));
    }
    /* An error is recorded after its reply, which a crash may prevent. */
    return truth_and(does, truth_of(true, !restarts_paused_between(loss->node, removal->begin.us,
                                                                   removal->end.us)));
}

/* ---- Its errors so far ---- */

struct telling {
    uint64_t earliest_us, latest_us; /* when the 10 s last began; NEVER: they may not have */
    enum truth has_synced;
};

static struct telling look_back(const struct loss *loss, const struct call *next,
                                const struct process_record *job)
{
    struct telling t = {NEVER, NEVER, TRUTH_NO};
    uint64_t renewed_us = 0; /* at the latest */
    list_for_each_entry (const struct call, call, &history.calls, link) {
        const enum truth heard = has_told(loss, call, next, job);
        if (heard == TRUTH_NO)
            continue;
        const enum truth renewal = truth_and(heard, renews(loss, call, job));
        if (t.earliest_us == NEVER ||
            (renewal == TRUTH_YES && call->end.us < t.earliest_us + FAILING_US))
            t.earliest_us = max_of(call->begin.us, loss->at.us);
        if (heard == TRUTH_YES)
            t.latest_us = min_of(t.latest_us, call->end.us);
        if (renewal != TRUTH_NO)
            raise_to(&renewed_us, call->end.us);
        t.has_synced = truth_or(t.has_synced, truth_and(heard, verdict_syncs(loss, call)));
    }
    raise_to(&t.latest_us, renewed_us);
    return t;
}

static enum truth job_fails(const struct loss *loss, const struct call *call,
                            const struct process_record *job)
{
    const struct telling t = look_back(loss, call, job);
    const enum truth is_late = truth_of(excess_of(call->end.us, t.earliest_us) >= FAILING_US,
                                        excess_of(call->begin.us, t.latest_us) > FAILING_US);
    enum truth is_over =
        truth_or(t.has_synced, truth_and(is_late, truth_not(verdict_syncs(loss, call))));
    if (job != session_of(call) && job->exiting.order < call->end.order) /* and is forgotten */
        is_over = truth_and(is_over, TRUTH_MAYBE);
    return truth_not(is_over);
}

enum truth jobs_fail(const struct loss *loss, const struct call *call)
{
    const enum truth hit = is_hit(loss, session_of(call));
    if (hit != TRUTH_YES || loss->is_by_damage)
        return loss->is_by_damage ? TRUTH_MAYBE : hit;
    const struct jobs jobs = jobs_of(loss, call);
    enum truth least = TRUTH_YES, most = TRUTH_NO;
    for (int i = 0; i < jobs.count; i++) {
        const enum truth fails = job_fails(loss, call, jobs.all[i]);
        least = truth_and(least, fails);
        most = truth_or(most, fails);
    }
    /* The later loss takes this one's place. */
    const bool is_replaced = is_hit_again(loss, call);
    return truth_of(most != TRUTH_NO || is_replaced, least == TRUTH_YES && !is_replaced);
}
