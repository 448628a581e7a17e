/* SPDX-License-Identifier: MIT */
/*
 * buffered_verdicts.h - which calls must fail after a loss, and which must not get EIO.
 *
 * This is the table in "Losses" of docs/reference/buffered.md, applied to the history's processes
 * and descriptors. It shares nothing with the daemon's record. Its rows depend on which errors
 * programs have got, so each verdict builds on the results of the earlier calls.
 *
 * The history does not show the instant at which a call was judged. Where that would matter, as for
 * a call that overlaps the loss, both results are allowed.
 */
#ifndef RAFTFS_MOUNT_SIM_BUFFERED_VERDICTS_H
#define RAFTFS_MOUNT_SIM_BUFFERED_VERDICTS_H

#include "oracle/buffered_changes.h"

/* In this order, so that the greater of two is "or", and the lesser is "and". */
enum truth { TRUTH_NO, TRUTH_MAYBE, TRUTH_YES };

static inline enum truth truth_or(enum truth a, enum truth b)
{
    return a > b ? a : b;
}

static inline enum truth truth_and(enum truth a, enum truth b)
{
    return a < b ? a : b;
}

static inline enum truth truth_not(enum truth a)
{
    return TRUTH_YES - a;
}

/* `surely` counts only together with `possibly`. */
static inline enum truth truth_of(bool possibly, bool surely)
{
    return !possibly ? TRUTH_NO : surely ? TRUTH_YES : TRUTH_MAYBE;
}

/* Whether a loss must fail the call. *row is then the name of an excuse. */
enum truth verdict_of(const struct call *call, const char **row);

/* Whether it has made a lost change, or had a file there open. */
enum truth verdict_is_victim(const struct loss *loss, const struct process_record *process);

/* A fence reaches no further than the processes that have this first ancestor in common. */
bool verdict_are_related(const struct process_record *a, const struct process_record *b);

/* Whether a relative has locked; with `is_rival`, any process of another node. */
bool verdict_has_locked(const struct call *call, bool is_rival);

/* ---- For buffered_jobs.c ---- */

/* Whether the process was running at the loss. /proc has start times in ticks. */
enum truth verdict_was_running(const struct loss *loss, const struct process_record *process);

/* Whether the call is of a kind that fails for a victim, and has got EIO after the loss. */
enum truth verdict_has_heard(const struct loss *loss, const struct call *call);

/* Whether `first` was judged before `second`. */
static inline enum truth verdict_precedes(const struct call *first, const struct call *second)
{
    return truth_of(first != second && first->begin.order < second->end.order,
                    first->end.order < second->begin.order);
}

/* Whether it counts as an fsync in the volume. */
enum truth verdict_syncs(const struct loss *loss, const struct call *call);

/* Whether the call, if it is of such a kind, fails because of its job. */
enum truth jobs_fail(const struct loss *loss, const struct call *call);

#endif
