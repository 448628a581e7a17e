/* SPDX-License-Identifier: MIT */
/*
 * buffered_jobs.c - the row for jobs (buffered_verdicts.h). A job is named by its first process.
 *
 * A caller may have several possible jobs: its parent may exit during the call, or may have exited
 * since the daemon has read its ancestors. The call must fail only if it would in each of them.
 */
#include "base/number.h"
#include "oracle/buffered_verdicts.h"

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

/* Whether the session has made a lost change. *sole is its only maker, or NULL. */
static enum truth is_hit(const struct loss *loss, const struct process_record *session,
                         const struct process_record **sole)
{
    enum truth is = TRUTH_NO;
    *sole = NULL;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link) {
        if (change->grant != loss->grant || !change_is_lost(change) || !change->maker ||
            history_session(change->maker, change->at) != session)
            continue;
        *sole = is == TRUTH_NO || *sole == change->maker ? change->maker : NULL;
        is = truth_or(is, truth_of(true, change->is_certain));
        if (!change->is_certain)
            return TRUTH_MAYBE;
    }
    return is;
}

/* Whether another loss in the volume has hit the session, between these moments. */
static bool is_hit_again(const struct loss *loss, const struct process_record *session,
                         uint64_t from, uint64_t until)
{
    const struct process_record *sole;
    list_for_each_entry (const struct loss, other, &losses, link)
        if (other != loss && other->grant && other->grant->volume == loss->grant->volume &&
            other->at.order > from && other->at.order < until &&
            is_hit(other, session, &sole) != TRUTH_NO)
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

/* ---- Its errors so far ---- */

struct telling {
    uint64_t earliest_us, latest_us; /* of its first error; NEVER: there may have been none */
    enum truth has_synced;
    enum truth is_sole_maker_told;
};

static struct telling look_back(const struct loss *loss, const struct call *next,
                                const struct process_record *job, const struct process_record *sole)
{
    struct telling t = {NEVER, NEVER, TRUTH_NO, TRUTH_NO};
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (session_of(call) != session_of(next))
            continue;
        enum truth heard = truth_and(verdict_precedes(call, next), verdict_has_heard(loss, call));
        if (heard == TRUTH_NO)
            continue;
        if (call->process == sole)
            t.is_sole_maker_told = truth_or(t.is_sole_maker_told, heard);
        const struct jobs jobs = jobs_of(loss, call);
        heard = truth_and(heard, truth_of(has_job(&jobs, job), jobs.count == 1));
        if (heard != TRUTH_NO)
            t.earliest_us = min_of(t.earliest_us, max_of(call->begin.us, loss->at.us));
        if (heard == TRUTH_YES)
            t.latest_us = min_of(t.latest_us, call->end.us);
        t.has_synced = truth_or(t.has_synced, truth_and(heard, verdict_syncs(loss, call)));
    }
    return t;
}

static enum truth job_fails(const struct loss *loss, const struct call *call,
                            const struct process_record *job, const struct process_record *sole)
{
    const struct telling t = look_back(loss, call, job, sole);
    enum truth is_over = t.has_synced, is_spared = job == sole ? TRUTH_NO : t.is_sole_maker_told;
    const enum truth is_late = truth_of(excess_of(call->end.us, t.earliest_us) >= FAILING_US,
                                        excess_of(call->begin.us, t.latest_us) > FAILING_US);
    is_over = truth_or(is_over, truth_and(is_late, truth_not(verdict_syncs(loss, call))));
    if (job != session_of(call) && job->exiting.order < call->end.order) /* and is forgotten */
        is_over = truth_and(is_over, TRUTH_MAYBE);
    if (is_hit_again(loss, session_of(call), 0, loss->at.order)) /* by further makers */
        is_spared = truth_and(is_spared, TRUTH_MAYBE);
    return truth_not(truth_or(is_over, is_spared));
}

enum truth jobs_fail(const struct loss *loss, const struct call *call)
{
    const struct process_record *sole;
    const enum truth hit = is_hit(loss, session_of(call), &sole);
    if (hit != TRUTH_YES || loss->is_by_damage)
        return loss->is_by_damage ? TRUTH_MAYBE : hit;
    const struct jobs jobs = jobs_of(loss, call);
    enum truth least = TRUTH_YES, most = TRUTH_NO;
    for (int i = 0; i < jobs.count; i++) {
        const enum truth fails = job_fails(loss, call, jobs.all[i], sole);
        least = truth_and(least, fails);
        most = truth_or(most, fails);
    }
    /* The later loss takes this one's place. */
    const bool is_replaced = is_hit_again(loss, session_of(call), loss->at.order, call->end.order);
    return truth_of(most != TRUTH_NO || is_replaced, least == TRUTH_YES && !is_replaced);
}
