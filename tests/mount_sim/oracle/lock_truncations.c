/* SPDX-License-Identifier: MIT */
/*
 * lock_truncations.c - an unlock commits its holder's deferred truncations, and no stranger's.
 *
 * This follows "Truncations" in docs/reference/locks.md. It judges files that have one writer, so
 * that the log shows when the truncation was committed.
 */
#include <fcntl.h>

#include "base/number.h"
#include "oracle/calm.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"
#include "oracle/lost_locks.h"
#include "oracle/process_tree.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

enum {
    DEFERRED_US = 700 * MS, /* its deadline is a second */
    TICKS_US = 20 * MS,     /* /proc gives a process's start in ticks of 10 ms */
};

static bool is_judged(const struct open_record *file)
{
    const struct call *open = file->open;
    if ((open->flags & (O_ACCMODE | O_TRUNC)) != (O_WRONLY | O_TRUNC) || file->was_created ||
        schedule_is_buffered(history.schedule, open->path) || topics_fate(open) != FATE_AS_RETURNED)
        return false;
    list_for_each_entry (const struct open_record, other, &history.files, link)
        if (other != file && other->ino == file->ino && call_may_change(other->open))
            return false;
    return true;
}

/* NULL: it was never committed. */
static const struct log_entry *find_commit(const struct open_record *file)
{
    for (uint64_t i = 1; i <= log_last_index(); i++) {
        const struct log_entry *e = log_entry(i);
        if (e->proposed_us >= file->open->begin.us && e->command.ino == file->ino &&
            e->status == 0 && !entry_does_nothing(e) &&
            (e->command.op == COMMAND_SETATTR || e->command.op == COMMAND_WRITE))
            return e;
    }
    return NULL;
}

static bool may_be_last_close(const struct call *close)
{
    const struct open_record *file = close->file;
    return close->end.us >= file->last_close->begin.us ||
           (close->process == file->open->process &&
            !holder_keeps(close->process, file, close->begin, close->end) &&
            excused("opener-closes-first"));
}

/* The first call that commits it, or may. */
static const struct call *find_first_use(const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call != file->open &&
            (call->kind != CALL_CLOSE || may_be_last_close(call)))
            return call;
    return NULL;
}

/* ---- Holders ---- */

static bool is_of_holder(const struct open_record *file, const struct hold *hold)
{
    const struct process_record *opener = file->open->process, *locker = hold->take->process;
    const struct span until_released = {file->open->end.us, hold->possible.until_us};
    const struct process_record *leader = history_session(locker, hold->take->end);
    if (opener == locker)
        return true;
    if (file->open->begin.us <= hold->certain.from_us || !history_descends(opener, locker) ||
        !tree_is_visible(opener) || !tree_lives(opener, until_released, CERTAINLY))
        return false;
    for (const struct process_record *p = opener; p != locker; p = p->parent)
        if (!tree_parent(p, until_released, CERTAINLY))
            return p->born.us > hold->certain.from_us + TICKS_US && p != leader &&
                   tree_is_in_session(p, leader, until_released, CERTAINLY) &&
                   (!p->parent->parent || !moment_has_come(p->parent->left_session));
    return true;
}

static bool has_failed(const struct open_record *file)
{
    const struct fault_record *r;
    for (unsigned k = 0; (r = fault_record(k)); k++)
        if (r->fault.kind == FAULT_FULL)
            return true;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->result < 0)
            return true;
    return false;
}

static void judge_release(const struct open_record *file, const struct hold *hold)
{
    if (!hold->is_granted || lock_call_is_local(hold->take) || !hold->release ||
        hold->take->node != file->open->node ||
        file->open->end.order > hold->release->begin.order ||
        hold->certain.from_us >= hold->certain.until_us || !is_of_holder(file, hold) ||
        has_failed(file))
        return;
    const struct log_entry *commit = find_commit(file);
    holds_for_each (next) {
        const struct call *take = next->take;
        if (!next->is_granted || take->end.us <= hold->certain.until_us ||
            !lock_calls_conflict(hold->take, hold->range, take, CERTAINLY) ||
            lapses_include(hold->take->node, (struct span){hold->certain.from_us, take->end.us},
                           POSSIBLY) ||
            file_is_lost(take->file, span_of(take), POSSIBLY))
            continue;
        if (!commit &&
            !calm_during(file->open->node, (struct span){file->open->end.us, take->end.us}))
            continue; /* it has failed at its close */
        if (!commit || commit->committed_us > take->end.us)
            fail("a lock passes on before its holder's truncation: %s, and %s",
                 call_text(file->open), call_text(take));
        if (commit->command.op == COMMAND_SETATTR && commit->proposed_us >= hold->certain.until_us)
            tally("lock", "commits a truncation");
    }
}

/* ---- Strangers ---- */

static bool may_be_related(const struct open_record *file, const struct call *take,
                           struct span span)
{
    const struct process_record *opener = file->open->process;
    if (!tree_is_visible(opener) || !tree_lives(opener, span, CERTAINLY))
        return true;
    list_for_each_entry (const struct open_record, locked, &history.files, link)
        if (locked->ino == take->file->ino && history_has_had(opener, locked))
            return true;
    list_for_each_entry (const struct process_record, holder, &history.processes, link)
        if ((holder == take->process || history_has_had(holder, take->file)) &&
            (history_has_had(holder, file) || tree_descends(opener, holder, span, POSSIBLY)))
            return true;
    for (const struct process_record *p = opener; p; p = tree_parent(p, span, POSSIBLY))
        if (p->parent && !tree_parent(p, span, CERTAINLY) &&
            p->born.us + TICKS_US >= take->begin.us &&
            tree_is_in_session(p, history_session(take->process, take->end), span, POSSIBLY))
            return true;
    return false;
}

/* The search of /proc then ends at that ancestor, and cannot tell a stranger. */
static bool has_lost_ancestor(const struct process_record *opener, struct span search)
{
    for (const struct process_record *p = opener->parent; p; p = p->parent)
        if (moment_has_come(p->ended) &&
            span_overlaps((struct span){min_of(p->exiting.us, p->killed.us), p->ended.us}, search))
            return excused("ancestor-exits");
    return false;
}

static void judge_stranger(const struct open_record *file)
{
    const struct call *open = file->open, *use = file->last_close ? find_first_use(file) : NULL;
    const struct log_entry *commit = find_commit(file);
    const struct span span = {open->begin.us,
                              use ? min_of(use->begin.us, open->begin.us + DEFERRED_US) : 0};
    bool sees_release = false;
    if (!use || !calm_during(open->node, span))
        return;
    holds_for_each (hold) {
        if (hold->take->node != open->node || !hold_is_possible(hold, -1, span))
            continue;
        if (may_be_related(file, hold->take, span))
            return;
        if (!hold->is_granted || !span_covers(span, span_at(hold->certain.until_us)))
            continue;
        if (commit && has_lost_ancestor(open->process,
                                        (struct span){hold->certain.until_us, commit->proposed_us}))
            return;
        sees_release = true;
    }
    if (sees_release && commit && commit->proposed_us < span.until_us)
        fail("an unlock commits a stranger's truncation: %s", call_text(open));
    if (sees_release)
        tally("lock", "spares a truncation");
}

static void judge(void)
{
    list_for_each_entry (const struct open_record, file, &history.files, link) {
        if (!holds.bytes || !is_judged(file))
            continue;
        holds_for_each (hold)
            judge_release(file, hold);
        judge_stranger(file);
    }
}

const struct topic lock_truncations_topic = {.judge = judge};
