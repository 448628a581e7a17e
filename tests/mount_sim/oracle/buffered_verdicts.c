/* SPDX-License-Identifier: MIT */
/* buffered_verdicts.c - the rows for victims, old descriptors and bystanders. */
#include "oracle/buffered_verdicts.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>

#include "cluster/restarts.h"
#include "oracle/buffered_promises.h"
#include "oracle/excuses.h"
#include "schedule/schedule.h"

enum {
    TICK_US = 10 * MS,
    SURVEY_US = 500 * MS, /* a search of /proc, with late wake-ups */
};

static bool is_there(const struct loss *loss, const char *path)
{
    return buffered_volume_of(path) == loss->grant->volume;
}

/* ---- Processes ---- */

enum truth verdict_was_running(const struct loss *loss, const struct process_record *process)
{
    return truth_of(process->born.us < loss->at.us + TICK_US, process->born.order < loss->at.order);
}

/* A removed file is a private copy, which belongs to no volume. */
static bool may_be_removed(const struct open_record *file, struct moment at)
{
    const char *path = file->open->path;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_removes(call) && call->begin.order < at.order &&
            (call->end.order > file->open->begin.order || call->result < 0) &&
            (strcmp(call->path, path) == 0 ||
             (call->new_path && strcmp(call->new_path, path) == 0)))
            return true;
    return false;
}

/* Whether the file or directory was open at the loss, and may no longer exist. */
static bool may_be_gone(const struct loss *loss, const struct open_record *file, struct moment at)
{
    const struct call *open = file->open;
    return open->begin.order < loss->at.order &&
           (may_be_removed(file, at) ||
            (is_there(loss, open->path) && !schedule_name(history.schedule, open->path)));
}

static bool may_be_gone_before(const struct loss *loss, const struct open_record *file)
{
    list_for_each_entry (const struct loss, earlier, &losses, link)
        if (earlier->grant && earlier->grant != loss->grant && earlier->node == loss->node &&
            earlier->at.order < loss->at.order && may_be_gone(earlier, file, earlier->at))
            return true;
    return false;
}

/* Whether it is a file of the volume, and was open at the loss. */
static enum truth is_old(const struct loss *loss, const struct open_record *file)
{
    if (!file || !is_there(loss, file->open->path) || (file->open->flags & O_DIRECTORY))
        return TRUTH_NO;
    return truth_of(file->open->begin.order < loss->at.order,
                    file->open->end.order < loss->at.order && !may_be_removed(file, loss->at) &&
                        !may_be_gone_before(loss, file));
}

static bool has_ended_in_crash(const struct loss *loss, const struct call *close)
{
    return close->result == -ESTALE &&
           restarts_crashed_between(loss->node, close->file->opened_us, loss->at.us) &&
           excused("stale-at-loss");
}

/* Each descriptor ends with a close. After a crash, the next daemon can only look who is left. */
static enum truth had_descriptor(const struct loss *loss, const struct call *close)
{
    const bool is_surveyed =
        !restarts_paused_between(loss->node, loss->at.us, loss->at.us + SURVEY_US);
    return truth_and(is_old(loss, close->file),
                     truth_of(close->end.order > loss->at.order,
                              close->begin.order > loss->at.order && is_surveyed &&
                                  !has_ended_in_crash(loss, close)));
}

/* Where descriptors cannot be read, a file counts as open in its opener. */
static bool may_count_as_open(const struct loss *loss, const struct call *open)
{
    const bool is_hidden = open->process->obstacles.visibility != TASK_VISIBLE;
    return call_overlaps(open, loss->at, loss->at) ||
           (is_hidden && is_old(loss, open->file) != TRUTH_NO);
}

/* A daemon that repeats the survey no longer has the lost queue, which names the unmade files. */
static bool may_pass_for_unmade(const struct loss *loss, const struct call *close)
{
    if (close->end.order < loss->at.order ||
        !restarts_paused_between(loss->node, loss->at.us, loss->at.us + SURVEY_US))
        return false;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->op == COMMAND_CREATE && change->call && change->call->file == close->file &&
            change->at.order < loss->at.order &&
            (change_is_lost(change) || change->shown_us >= loss->at.us))
            return excused("survey-repeated");
    return false;
}

enum truth verdict_is_victim(const struct loss *loss, const struct process_record *process)
{
    enum truth is = truth_of(loss->is_by_damage, true);
    if (process->obstacles.visibility == TASK_FOREIGN) /* it counts as "one other process" */
        return TRUTH_NO;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant == loss->grant && change_is_lost(change) && change->maker == process)
            is = truth_or(is, truth_of(true, change->is_certain));
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->process == process && call->kind == CALL_CLOSE)
            is = truth_or(truth_or(is, had_descriptor(loss, call)),
                          truth_of(may_pass_for_unmade(loss, call), false));
        else if (call->process == process && call->kind == CALL_OPEN && is_there(loss, call->path))
            is = truth_or(is, truth_of(may_count_as_open(loss, call), false));
    }
    return truth_and(is, verdict_was_running(loss, process));
}

bool verdict_are_related(const struct process_record *a, const struct process_record *b)
{
    while (a->parent)
        a = a->parent;
    return history_descends(b, a);
}

bool verdict_has_locked(const struct call *call, bool is_rival)
{
    list_for_each_entry (const struct call, lock, &history.calls, link)
        if (lock->kind == CALL_LOCK && lock->begin.order < call->end.order &&
            (is_rival ? lock->node != call->node
                      : verdict_are_related(lock->process, call->process)))
            return true;
    return false;
}

/* ---- Calls ---- */

enum truth verdict_syncs(const struct loss *loss, const struct call *call)
{
    if (call->kind != CALL_FSYNC || !is_there(loss, call->path))
        return TRUTH_NO;
    bool is_gone = may_be_removed(call->file, call->end);
    list_for_each_entry (const struct loss, any, &losses, link)
        is_gone |= any->grant && may_be_gone(any, call->file, call->end);
    return truth_of(true, !is_gone);
}

/* If both names are one file, Linux sends no request. */
static bool is_idle_rename(const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link)
        if (request->opcode == FUSE_RENAME || request->opcode == FUSE_RENAME2)
            return false;
    return call->kind == CALL_RENAME && call->result == 0;
}

/* Whether it is "a change, fsync or unlock in the volume, or a removal elsewhere". */
static enum truth is_exposed(const struct loss *loss, const struct call *call)
{
    if (is_idle_rename(call))
        return TRUTH_NO;
    if (call_may_remove(call))
        return TRUTH_YES;
    if (call->kind == CALL_FSYNC && may_be_removed(call->file, call->end))
        return TRUTH_MAYBE; /* its volume may be unknown */
    if (!is_there(loss, call->path) || !call_may_change(call))
        return TRUTH_NO;
    if (call->kind == CALL_OPEN)
        return truth_of(call->flags & (O_CREAT | O_TRUNC),
                        (call->flags & O_TRUNC) || (call->file && call->file->was_created));
    if (call->kind == CALL_LOCK)
        return truth_of(true, call_unlocks(call));
    return truth_of(true, call->kind != CALL_CLOSE &&
                              !(call->file && may_be_removed(call->file, call->end)));
}

static bool waits_for_lost_change(const struct loss *loss, const struct call *call)
{
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant == loss->grant && change_is_lost(change) && call_covers(call, change))
            return true;
    return false;
}

/* Whether it is judged after the loss, on the same mount. */
static enum truth follows(const struct loss *loss, const struct call *call)
{
    if (call->node != loss->node || call->end.order < loss->at.order)
        return TRUTH_NO;
    if (restarts_unmounted_between(loss->node, loss->at.us, call->end.us))
        return truth_of(restarts_unmounted_between(loss->node, call->begin.us, call->end.us),
                        false);
    const bool is_first_report = loss->at.order == loss->grant->undone.order;
    return truth_of(true, call->begin.order > loss->at.order ||
                              (is_first_report && waits_for_lost_change(loss, call)));
}

/* A signal may have taken the place of the answer, and a fence may be its cause. */
static enum truth has_got_eio(const struct call *call)
{
    bool may_have = call->result < 0 && call->was_signalled;
    list_for_each_entry (const struct call_request, request, &call->requests, link)
        may_have |= request->error == -EIO && !call->is_implicit;
    return truth_of(may_have,
                    call->result == -EIO && !call->was_signalled &&
                        !(may_have && call->kind != CALL_FSYNC && verdict_has_locked(call, false)));
}

enum truth verdict_has_heard(const struct loss *loss, const struct call *call)
{
    const enum truth heard = has_got_eio(call);
    if (heard == TRUTH_NO)
        return TRUTH_NO;
    const enum truth exposed =
        truth_or(is_exposed(loss, call), truth_of(call_unlocks(call), false));
    return truth_and(heard, truth_and(follows(loss, call), exposed));
}

/* ---- The next fsync ---- */

static enum truth fails_bystander(const struct loss *loss, const struct call *sync)
{
    enum truth was_told = TRUTH_NO;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->process == sync->process && verdict_precedes(call, sync) != TRUTH_NO)
            was_told = truth_or(was_told, truth_and(truth_and(verdict_precedes(call, sync),
                                                              verdict_syncs(loss, call)),
                                                    verdict_has_heard(loss, call)));
    /* A call may also have waited in the kernel, behind the one that was told. */
    const struct call_request *request =
        list_entry(list_last(&sync->requests), const struct call_request, link);
    if (request && request->read_us < loss->at.us &&
        !restarts_paused_between(sync->node, sync->begin.us, sync->end.us))
        was_told = TRUTH_NO;
    return truth_and(verdict_was_running(loss, sync->process), truth_not(was_told));
}

/* Another EIO may have had another cause, such as a lost lock. */
static enum truth is_unreported(const struct loss *loss, const struct call *sync)
{
    enum truth is_reported = TRUTH_NO;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        const enum truth heard =
            truth_and(verdict_precedes(call, sync), verdict_has_heard(loss, call));
        if (heard == TRUTH_NO)
            continue;
        const bool is_its = verdict_syncs(loss, call) == TRUTH_YES ||
                            verdict_is_victim(loss, call->process) == TRUTH_YES ||
                            jobs_fail(loss, call) == TRUTH_YES;
        is_reported = truth_or(is_reported, truth_and(heard, truth_of(true, is_its)));
    }
    return truth_not(is_reported);
}

/* ---- An unlock elsewhere ---- */

/* Whether a victim has lost the lock that the unlock's descriptor had. */
static enum truth has_lost_lock(const struct loss *loss, const struct call *unlock)
{
    enum truth has = truth_of(
        restarts_crashed_between(loss->node, unlock->file->opened_us, unlock->end.us), false);
    const struct call *last = NULL;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->file != unlock->file || call == unlock || call->begin.order > unlock->begin.order)
            continue;
        if (call->kind == CALL_LOCK)
            last = call;
    }
    list_for_each_entry (const struct process_record, process, &history.processes, link)
        if (history_has_had(process, unlock->file) && verdict_is_victim(loss, process) != TRUTH_NO)
            has = TRUTH_MAYBE;
    const bool was_held = last && strcmp(last->name, "flock") == 0 && last->result == 0 &&
                          last->end.order < loss->at.order;
    if (was_held && verdict_is_victim(loss, unlock->process) == TRUTH_YES)
        return TRUTH_YES;
    return truth_and(has, truth_of(unlock->file->open->begin.us < loss->at.us + SURVEY_US, false));
}

/* ---- All rows ---- */

struct verdict {
    enum truth fails;
    const char *row;
};

static void add_row(struct verdict *verdict, const char *row, enum truth fails)
{
    if (fails > verdict->fails)
        *verdict = (struct verdict){fails, row};
}

static void judge_unlock_elsewhere(struct verdict *v, const struct loss *loss, enum truth applies,
                                   const struct call *call)
{
    add_row(v, "lock-ended-with-loss", truth_and(applies, has_lost_lock(loss, call)));
    bool overlaps = false;
    list_for_each_entry (const struct loss, other, &losses, link)
        overlaps |= other->node == call->node && call->end.us >= other->at.us &&
                    call->begin.us <= other->at.us + SURVEY_US;
    const enum truth is_told =
        truth_or(verdict_is_victim(loss, call->process), jobs_fail(loss, call));
    add_row(v, "unlock-overlaps-loss", truth_and(is_told, truth_of(overlaps, false)));
}

static void judge_by_loss(struct verdict *v, const struct loss *loss, const struct call *call)
{
    const enum truth applies = follows(loss, call);
    if (applies == TRUTH_NO)
        return;
    if (call_syncs_status(call)) {
        const struct call *open = call->file->open;
        add_row(v, "status-after-loss",
                truth_and(applies, truth_of(open->begin.order < loss->at.order,
                                            open->end.order < loss->at.order)));
    }
    if (call->kind == CALL_FSYNC && may_be_gone(loss, call->file, call->end))
        add_row(v, "no-longer-exists", TRUTH_MAYBE);
    if (call_unlocks(call) && !is_there(loss, call->path))
        judge_unlock_elsewhere(v, loss, applies, call);
    const enum truth exposed = truth_and(applies, is_exposed(loss, call));
    if (exposed == TRUTH_NO)
        return;
    add_row(v, "victim", truth_and(exposed, verdict_is_victim(loss, call->process)));
    add_row(v, "old-descriptor", truth_and(exposed, is_old(loss, call->file)));
    add_row(v, "job", truth_and(exposed, jobs_fail(loss, call)));
    const enum truth syncs = truth_and(exposed, verdict_syncs(loss, call));
    if (syncs != TRUTH_NO) {
        add_row(v, "bystander", truth_and(syncs, fails_bystander(loss, call)));
        add_row(v, "unreported-loss", truth_and(syncs, is_unreported(loss, call)));
    }
}

enum truth verdict_of(const struct call *call, const char **row)
{
    struct verdict verdict = {TRUTH_NO, NULL};
    list_for_each_entry (const struct loss, loss, &losses, link)
        if (loss->grant)
            judge_by_loss(&verdict, loss, call);
    *row = verdict.row;
    return verdict.fails;
}
