/* SPDX-License-Identifier: MIT */
/*
 * fence.c - who gets EIO after a lock was lost: each call must, must not, or may.
 *
 * A change must fail, and leave nothing behind,
 *
 *   - if its process is fenced throughout the call (lost_locks.h);
 *   - if it is outside the daemon's PID namespace, like a lost descriptor's opener;
 *   - if it was still waiting when the node returned, and a holder of its session had let go of the
 *     taken lock. It must have begun under that lock, unless the holder kept that until the node
 *     could no longer trust it.
 *
 * A call may fail if its process was fenced at some instant of it, or if it may have been waiting
 * and one of the reference's exceptions applies. No other call may, which errors.c enforces.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "cluster/restarts.h"
#include "oracle/calm.h"
#include "oracle/excuses.h"
#include "oracle/lost_locks.h"
#include "oracle/process_tree.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

enum { MOST_BLOCKING = 4 };

static bool takes_lock(const struct call *call)
{
    return call->kind == CALL_LOCK && call->lock->action == LOCK_TAKES;
}

static bool may_defer(const struct open_record *file)
{
    return file && ((file->open->flags & O_TRUNC) || file->was_created);
}

/* ---- Who must get it ---- */

static const struct call_request *last_request(const struct call *call)
{
    return list_entry(list_last(&call->requests), const struct call_request, link);
}

/* A buffered change returns before its node knows of the loss. */
static bool is_plain_change(const struct call *call)
{
    const bool changes = call->kind == CALL_WRITE || call->kind == CALL_TRUNCATE ||
                         call->kind == CALL_RENAME || call->kind == CALL_UNLINK;
    return changes && last_request(call) && !schedule_is_buffered(history.schedule, call->path);
}

static bool is_change(const struct log_entry *e)
{
    const enum command_op op = e->command.op;
    return e->has_result && e->status == 0 && !lock_entry_asks(e) && op != COMMAND_UNLOCK &&
           op != COMMAND_CANCEL_WAIT && op != COMMAND_END_REWRITE && !entry_does_nothing(e);
}

/* What entered the log before the lapse was made under a valid lock. */
static bool may_precede(const struct call *call, uint64_t since_us, const struct lapse *lapse)
{
    for (uint64_t i = 1; i < lapse->index; i++) {
        const struct log_entry *e = log_entry(i);
        if (e->node == call->node && is_change(e) && e->committed_us >= since_us &&
            (!call->file || e->command.op != COMMAND_WRITE || e->command.ino == call->file->ino))
            return true;
    }
    return false;
}

static bool is_fenced_throughout(const struct call *call, struct span span)
{
    lost_files_for_each (lost) {
        const struct lapse *lapse = lost->lapse;
        if (lost->certain_us == NEVER || lapse->node != call->node)
            continue;
        const bool is_late = span.from_us > lost->certain_us;
        const bool was_waiting = lapse->index && lost->certain_us == lapse->lapsed_us &&
                                 span.from_us > lapse->must_doubt_us &&
                                 !may_precede(call, span.from_us, lapse);
        if ((is_late && call->file == lost->file) ||
            ((is_late || was_waiting) &&
             process_works_under(call->process, lost->file, span, CERTAINLY)))
            return true;
    }
    return false;
}

static struct span span_of_exit(const struct process_record *p)
{
    return (struct span){min_of(p->exiting.us, p->killed.us), p->ended.us};
}

/* The lock's only holder is still exiting when the change is judged, in the caller's session. */
static bool is_beside_exiting_holder(const struct call *call, const struct open_record *file,
                                     struct span until_judged, const struct lapse *lapse)
{
    const struct span search = {lapse->returned_us, until_judged.until_us};
    const struct process_record *holder = NULL;
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link) {
        const struct process_record *p = d->process;
        const struct span exit = {p->exiting.us, p->ended.us}; /* a kill may wait for a call */
        if (span_covers(exit, search) && p->obstacles.visibility != TASK_UNLISTED &&
            tree_has_file(p, file, span_at(until_judged.from_us), CERTAINLY))
            holder = p;
        else if (tree_has_file(p, file, until_judged, POSSIBLY))
            return false;
    }
    return holder && tree_is_visible(holder) && search.from_us < search.until_us &&
           tree_is_in_session(call->process, history_session(holder, holder->exiting), until_judged,
                              CERTAINLY);
}

static bool was_released_before(const struct hold *hold, uint64_t us)
{
    const struct call *release = hold->release;
    if (!release || release->begin.order < hold->take->end.order ||
        (release->kind == CALL_LOCK && release->lock->action != LOCK_RELEASES))
        return false;
    if (release->kind == CALL_CLOSE && hold->take->lock->family != LOCK_OF_PROCESS)
        return us_after(file_closed_us(release->file), CALM_MOMENT_US) < us;
    return (last_request(release) ? last_request(release)->read_us : release->end.us) < us;
}

/* A daemon that is still stopping has to refuse the change. The next one has not seen the close. */
static bool follows_crash(const struct call *call, const struct lapse *lapse)
{
    const struct call_request *request = last_request(call);
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == call->node && !gap->is_continued && gap->served_us >= lapse->lapsed_us &&
            gap->gone_us <= request->read_us)
            return true;
    return false;
}

/* The daemon that follows a crash knows of the loss as soon as it serves. */
static bool is_released_after_crash(const struct hold *hold, const struct lapse *lapse)
{
    const struct call_request *request = last_request(hold->release);
    const uint64_t sent_us = request ? request->sent_us : hold->release->end.us;
    return restarts_crashed_between(lapse->node, lapse->lapsed_us, sent_us) &&
           !restarts_crashed_between(lapse->node, sent_us, lapse->returned_us);
}

/* `span` begins when the change was sent, and ends when it had failed or been judged. */
static bool has_waited_under(const struct call *call, struct span span, const struct hold *hold,
                             const struct lapse *lapse)
{
    const struct call *take = hold->take;
    const struct process_record *leader = history_session(take->process, take->begin);
    const struct span until_judged = {span.from_us, min_of(span.until_us, lapse->known_us)};
    if (span.from_us <= take->end.us || !lapse_finds_hold(lapse, hold) ||
        file_is_lost(take->file, span_at(lapse->lapsed_us - 1), POSSIBLY) ||
        !tree_is_visible(take->process) || !lapse_takes(lapse, take->file, CERTAINLY))
        return false;
    const bool is_under_lock = span.from_us < hold->certain.until_us;
    const bool is_only_descriptor = hold_has_one_descriptor(hold);
    if (is_under_lock && is_only_descriptor &&
        is_beside_exiting_holder(call, take->file, until_judged, lapse))
        return true;
    if (!was_released_before(hold, lapse->returned_us) || is_released_after_crash(hold, lapse))
        return is_under_lock && hold->certain.until_us > until_judged.until_us &&
               process_works_under(call->process, take->file, until_judged, CERTAINLY) &&
               (is_only_descriptor ||
                tree_descends(call->process, take->process, until_judged, CERTAINLY)) &&
               until_judged.until_us > lapse->lapsed_us;
    if (!is_under_lock && follows_crash(call, lapse) && excused("crash-ends-the-doubt"))
        return false;
    return (is_under_lock || hold->certain.until_us > lapse->must_doubt_us) &&
           tree_is_in_session(take->process, leader, span_of(take), CERTAINLY) &&
           tree_is_in_session(call->process, leader, until_judged, CERTAINLY);
}

static bool has_waited_under_lost_lock(const struct call *call, struct span span, uint64_t read_us)
{
    lapses_for_each (lapse) {
        if (lapse->node != call->node || !lapse->index || read_us >= lapse->returned_us ||
            may_precede(call, span.from_us, lapse))
            continue;
        holds_for_each (hold)
            if (has_waited_under(call, span, hold, lapse))
                return true;
    }
    return false;
}

static bool must_be_refused(const struct call *call)
{
    if (!lost_files.bytes || !is_plain_change(call))
        return false;
    const struct call_request *request = last_request(call);
    const struct span span = {request->sent_us, call->end.us};
    return is_fenced_throughout(call, span) ||
           process_is_beside_foreign_holder(call->process, span, CERTAINLY) ||
           has_waited_under_lost_lock(call, span, request->read_us);
}

/* "It never succeeds while the lock has lapsed." */
static bool must_fail_check(const struct call *call)
{
    const struct span span = span_of(call);
    holds_for_each (hold)
        if (hold->take->file == call->file && hold->granted_index &&
            span_covers(hold->certain, span) && hold_has_one_descriptor(hold) &&
            (lapses_include(call->node, span, CERTAINLY) ||
             file_is_lost(call->file, span, CERTAINLY)))
            return true;
    lost_files_for_each (lost)
        if (lost->file == call->file && lost->certain_us != NEVER &&
            lost->lapse->known_us < span.from_us)
            return true;
    return false;
}

/* The daemon may take a holder for a standby of another file's lock, by a spare handle. */
static bool may_pass_for_standby(const struct call *call)
{
    lost_files_for_each (lost)
        if (lost->file->ino != call->file->ino && lost->file->open->process != call->process &&
            history_has_had(call->process, lost->file) &&
            file_may_have_spare_twin(lost->file, span_of(call)))
            return true;
    return false;
}

static bool must_fail(const struct call *call)
{
    if (takes_lock(call))
        return file_is_lost(call->file, span_of(call), CERTAINLY) ||
               (process_has_lost(call->process, span_of(call), CERTAINLY) &&
                !may_pass_for_standby(call)) ||
               process_is_beside_foreign_holder(call->process, span_of(call), CERTAINLY);
    if (call->kind == CALL_LOCK)
        return call->lock->action == LOCK_TESTS && must_fail_check(call);
    return must_be_refused(call);
}

/* ---- Its deferred truncations ---- */

static bool is_only_user(const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file && call->file->ino == file->ino && call_may_change(call) &&
            (call->file != file ||
             (call->kind != CALL_OPEN && call->kind != CALL_CLOSE && !must_be_refused(call))))
            return false;
    return true;
}

/* A fenced process has had it from the lapse until the node knew, and nothing was written. */
static bool is_abandoned_by_fence(const struct open_record *file, const struct lost_file *lost)
{
    const struct lapse *lapse = lost->lapse;
    const struct span span = {file->open->end.us, max_of(lapse->known_us, file->open->end.us)};
    if (lost->certain_us != lapse->lapsed_us || !lapse->index || lapse->node != file->open->node ||
        lost->file->ino == file->ino || !is_only_user(file))
        return false;
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link) {
        const struct span had = {max_of(span.from_us, lapse->lapsed_us), span.until_us};
        if (file->open->end.us < lapse->lapsed_us &&
            (tree_is_visible(d->process) || d->process == file->open->process) &&
            tree_has_file(d->process, file, had, CERTAINLY) &&
            process_works_under(d->process, lost->file, had, CERTAINLY))
            return true;
    }
    return false;
}

static void judge_truncation(const struct open_record *file)
{
    lost_files_for_each (lost) {
        if (!is_abandoned_by_fence(file, lost))
            continue;
        bool was_committed = false;
        for (uint64_t i = 1; i <= log_last_index() && !was_committed; i++) {
            const struct log_entry *e = log_entry(i);
            was_committed = e->committed_us >= file->open->begin.us && is_change(e) &&
                            e->command.ino == file->ino;
            if (was_committed && i > lost->lapse->index && !e->is_replayed)
                fail("a fenced process has emptied a file: %s", call_text(file->open));
        }
        if (!was_committed)
            tally("fence", "drops a truncation");
    }
}

/* Whether any other call uses that descriptor, or may empty its file. */
static bool may_be_emptied_otherwise(const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        const bool empties =
            call->kind == CALL_TRUNCATE || (call->kind == CALL_OPEN && (call->flags & O_TRUNC));
        if (call != file->open && call->kind != CALL_CLOSE &&
            (call->file == file || (empties && call_names(call, file->open->path))))
            return true;
    }
    return false;
}

/* A process that is known to be fenced may open a lost lock's file with O_TRUNC, to no effect. */
static void judge_reopening(const struct open_record *file)
{
    const struct span span = span_of(file->open);
    bool is_fenced = false;
    lost_files_for_each (lost)
        is_fenced |= lost->certain_us < span.from_us && lost->lapse->known_us < span.from_us &&
                     lost->lapse->node == file->open->node &&
                     process_works_under(file->open->process, lost->file, span, CERTAINLY);
    if (!is_fenced || may_be_emptied_otherwise(file))
        return;
    for (uint64_t i = 1; i <= log_last_index(); i++) {
        const struct log_entry *e = log_entry(i);
        if (e->proposed_us >= span.from_us && is_change(e) && e->command.ino == file->ino &&
            e->command.op == COMMAND_SETATTR && (e->command.set & COMMAND_SET_SIZE))
            fail("a fenced process has emptied a file: %s", call_text(file->open));
    }
    tally("fence", "ignores O_TRUNC");
}

/* ---- Who may get it ---- */

/* "A holder has closed or released a taken lock during the silence, or has died." */
static bool may_have_let_go(const struct call *call, const struct lost_file *lost)
{
    const struct lapse *lapse = lost->lapse;
    const bool lets_go = call->kind == CALL_CLOSE ||
                         (call->kind == CALL_LOCK && call->lock->action == LOCK_RELEASES);
    return lets_go && call->node == lapse->node && call->file->ino == lost->file->ino &&
           (call->file == lost->file || history_has_had(call->process, lost->file)) &&
           span_overlaps((struct span){call->begin.us, us_after(call->end.us, CALM_MOMENT_US)},
                         (struct span){lapse->silent_us, lapse->known_us});
}

static bool is_below_session(const struct process_record *p, const struct process_record *member,
                             struct span span)
{
    for (; p; p = tree_parent(p, span, POSSIBLY))
        if (tree_is_in_session(p, member->first_session, span, POSSIBLY) ||
            (moment_has_come(member->left_session) &&
             tree_is_in_session(p, member, span, POSSIBLY)))
            return true;
    return false;
}

static bool is_in_session_of_lock(const struct process_record *p, const struct lost_file *lost,
                                  struct span span)
{
    holds_for_each (hold)
        if (hold->take->file == lost->file && is_below_session(p, hold->take->process, span))
            return true;
    return false;
}

static bool is_in_closed_session(const struct process_record *p, const struct lost_file *lost,
                                 struct span span)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (!may_have_let_go(call, lost))
            continue;
        if (is_below_session(p, call->process, span) || is_in_session_of_lock(p, lost, span))
            return true;
    }
    return false;
}

/* The daemon cannot tell that a process still has it, and so not that none is closing it. */
static bool may_seem_closed(const struct lost_file *lost, struct span span)
{
    const struct process_record *opener = lost->file->open->process;
    if (tree_is_visible(opener) && tree_has_file(opener, lost->file, span, CERTAINLY))
        return false;
    if (file_closed_us(lost->file) < span.from_us)
        return false;
    lost_files_for_each (other)
        if (other->file != lost->file && other->file->ino == lost->file->ino &&
            other->lapse->node == lost->lapse->node && file_closed_us(other->file) >= span.from_us)
            return true;
    list_for_each_entry (const struct descriptor_record, d, &lost->file->descriptor_records, link)
        if (tree_is_visible(d->process) && tree_has_file(d->process, lost->file, span, CERTAINLY))
            return false;
    return true;
}

/* The next daemon does not know whether a close has dirty pages to wait for. */
static bool is_left_at_crash(const struct lost_file *lost, struct span span)
{
    return !tree_has_file(lost->file->open->process, lost->file, span, CERTAINLY) &&
           file_closed_us(lost->file) >= span.from_us &&
           restarts_crashed_between(lost->lapse->node, lost->file->opened_us, span.until_us);
}

static bool is_in_exiting_session(const struct process_record *p, struct span span)
{
    list_for_each_entry (const struct process_record, other, &history.processes, link)
        if (other->node == p->node && span_overlaps(span_of_exit(other), span) &&
            is_below_session(p, other, span))
            return true;
    return false;
}

/* The excuse for a waiting change of that process; or NULL. */
static const char *find_suspicion(const struct process_record *p, const struct lapse *lapse)
{
    const struct span span = {lapse->lapsed_us, lapse->known_us};
    int blocking = 0;
    list_for_each_entry (const struct process_record, other, &history.processes, link)
        blocking += other->node == p->node && other->obstacles.blocks_until_us > span.from_us;
    if (process_is_fenced(p, span, POSSIBLY))
        return "fenced";
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == p->node && gap->cause == GAP_STOP && lapse->index &&
            lapse_takes_any(lapse) && gap->began_us <= lapse->known_us &&
            gap->gone_us >= lapse->returned_us)
            return "waiting-at-stop";
    if (!tree_is_visible(p) && lapse_takes_any(lapse))
        return "waiting-unseen";
    lost_files_for_each (lost) {
        const struct process_record *opener = lost->file->open->process;
        if (lost->lapse->node != p->node || lost->lapse->lapsed_us > span.until_us)
            continue;
        if (opener->obstacles.visibility == TASK_UNLISTED || blocking > MOST_BLOCKING)
            return "waiting-unseen";
        if (is_in_closed_session(p, lost, span))
            return "waiting-in-session";
        if (us_after(file_closed_us(lost->file), CALM_MOMENT_US) >= lapse->silent_us &&
            (tree_descends(p, opener, span, POSSIBLY) ||
             tree_is_in_session(p, opener, span, POSSIBLY)))
            return "waiting-below-opener";
        if (may_seem_closed(lost, span) && is_in_session_of_lock(p, lost, span))
            return "waiting-beside-untraced-lock";
        if ((may_seem_closed(lost, span) || is_left_at_crash(lost, span)) &&
            is_in_exiting_session(p, span))
            return "waiting-beside-an-exit";
    }
    return NULL;
}

static bool may_block_search(const struct process_record *p, struct span span)
{
    bool has_loss = false;
    lost_files_for_each (lost)
        has_loss |= lost->lapse->node == p->node && lost->lapse->lapsed_us <= span.until_us;
    for (; p && has_loss; p = tree_parent(p, span, POSSIBLY))
        if (max_of(p->obstacles.blocks_until_us, p->first_session->obstacles.blocks_until_us) >
            span.from_us)
            return true;
    return false;
}

static const char *find_excuse_of(const struct process_record *p, struct span span)
{
    const char *excuse = NULL;
    if (process_is_fenced(p, span, POSSIBLY))
        return "fenced";
    if (may_block_search(p, span))
        return "search-blocked";
    if (process_is_beside_foreign_holder(p, span, POSSIBLY))
        return "beside-a-foreign-holder";
    lapses_for_each (lapse)
        if (!excuse && lapse->node == p->node &&
            span_overlaps((struct span){lapse->lapsed_us, lapse->known_us}, span))
            excuse = find_suspicion(p, lapse);
    return excuse;
}

/* The search may find no process with it, and a holder that has let go may have left it behind. */
static bool may_seem_abandoned(const struct open_record *file, uint64_t until_us)
{
    lost_files_for_each (lost) {
        const struct span span = {lost->lapse->lapsed_us, min_of(lost->lapse->known_us, until_us)};
        if (lost->lapse->node != file->open->node || file->opened_us > span.until_us ||
            span.from_us > until_us || tree_lives(file->open->process, span, CERTAINLY))
            continue;
        bool is_shown = false, has_let_go = may_seem_closed(lost, span);
        list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
            is_shown |=
                tree_is_visible(d->process) && tree_has_file(d->process, file, span, CERTAINLY);
        list_for_each_entry (const struct call, call, &history.calls, link)
            has_let_go |= may_have_let_go(call, lost);
        if (has_let_go && !is_shown)
            return true;
    }
    return false;
}

/* A deferred change is that of all who have had its descriptor. */
static const char *find_excuse_of_deferred(const struct open_record *file, uint64_t until_us)
{
    const char *excuse = NULL;
    lapses_for_each (lapse)
        if (lapse->node == file->open->node && lapse->index && file->opened_us <= lapse->known_us &&
            lapse->lapsed_us <= until_us && lapse_takes_any(lapse) &&
            restarts_paused_between(lapse->node, max_of(lapse->returned_us, file->opened_us),
                                    until_us))
            excuse = "deferred-across-restart";
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (!excuse)
            excuse = find_excuse_of(d->process, (struct span){file->open->begin.us, until_us});
    return !excuse && may_seem_abandoned(file, until_us) ? "deferred-abandoned" : excuse;
}

static const char *find_excuse(const struct call *call)
{
    const struct span span = span_of(call);
    if (call->kind == CALL_LOCK && call->lock->action == LOCK_TESTS)
        return file_is_lost(call->file, span, POSSIBLY) ||
                       restarts_paused_between(call->node, span.from_us, span.until_us)
                   ? "check-fails"
                   : NULL;
    if (!call_may_change(call))
        return NULL;
    if (call->file && file_is_lost(call->file, span, POSSIBLY) && call->kind != CALL_CLOSE &&
        (call->kind != CALL_LOCK || takes_lock(call)))
        return "fenced";
    const char *excuse =
        may_defer(call->file) ? find_excuse_of_deferred(call->file, span.until_us) : NULL;
    if (excuse || call->kind == CALL_CLOSE || call->kind == CALL_FSYNC)
        return excuse;
    if (call->kind != CALL_LOCK)
        return find_excuse_of(call->process, span);
    if (takes_lock(call) && process_has_lost(call->process, span, POSSIBLY))
        return "fenced";
    if (takes_lock(call) && may_block_search(call->process, span))
        return "search-blocked";
    if (takes_lock(call) && process_is_beside_foreign_holder(call->process, span, POSSIBLY))
        return "beside-a-foreign-holder";
    return takes_lock(call) && process_has_lookalike(call->process, span) ? "lookalike" : NULL;
}

/* The kernel repeats an open once. After the file's last close, its inode can change again. */
static bool meets_close_after_loss(const struct call *open)
{
    lost_files_for_each (lost)
        list_for_each_entry (const struct open_record, file, &history.files, link)
            if (lost->lapse->node == open->node && lost->lapse->lapsed_us <= open->end.us &&
                file->ino == lost->file->ino && file->open->node == open->node &&
                call_names(open, file->open->path) && file->last_close &&
                file->last_close->thread != open->thread &&
                span_overlaps((struct span){file->last_close->begin.us,
                                            us_after(file_closed_us(file), CALM_MOMENT_US)},
                              span_of(open)))
                return true;
    return false;
}

static bool may_be_stale(const struct call *call)
{
    if (call->kind != CALL_OPEN || !strstr(call->path, "-shm") || !lost_files.bytes)
        return false;
    if (restarts_paused_between(call->node, call->begin.us, call->end.us))
        return excused("shared-memory-at-restart");
    return meets_close_after_loss(call) && excused("shared-memory-at-close");
}

/* ---- The topic ---- */

/* A killed program sees no result. */
static bool explains(const struct call *call)
{
    if (call->result == -ESTALE)
        return may_be_stale(call);
    if (call->result != -EIO)
        return false;
    if (call->process->killed.us <= call->end.us &&
        lapses_include(call->node, span_of(call), POSSIBLY))
        return true;
    const char *excuse = find_excuse(call);
    return excuse && excused(excuse);
}

static enum fate fate(const struct call *call)
{
    if (must_be_refused(call))
        return FATE_ABSENT;
    const bool may_be_dropped =
        lost_files.bytes && call->kind == CALL_OPEN && may_defer(call->file) &&
        find_excuse_of_deferred(call->file,
                                calm_settled_us(call->node, file_closed_us(call->file)));
    return may_be_dropped ? FATE_UNKNOWN : FATE_AS_RETURNED;
}

static void judge(void)
{
    if (!lapses.bytes)
        return;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (!must_fail(call))
            continue;
        if (call->result >= 0)
            fail("a call succeeds after its lock was lost: %s", call_text(call));
        tally("fence refuses", call->name);
    }
    list_for_each_entry (const struct open_record, file, &history.files, link) {
        if (!(file->open->flags & O_TRUNC) ||
            schedule_is_buffered(history.schedule, file->open->path))
            continue;
        judge_truncation(file);
        judge_reopening(file);
    }
}

const struct topic fence_topic = {.explains = explains, .fate = fate, .judge = judge};
