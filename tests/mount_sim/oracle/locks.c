/* SPDX-License-Identifier: MIT */
/*
 * locks.c - locks exclude, a refusal has a holder, and a holder sees what earlier ones have
 * written.
 *
 * This topic also derives what fence.c and the other lock_*.c judge by.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "cluster/cluster.h"
#include "cluster/fault.h"
#include "cluster/restarts.h"
#include "oracle/actions.h"
#include "oracle/buffered_changes.h"
#include "oracle/calm.h"
#include "oracle/excuses.h"
#include "oracle/lock_waits.h"
#include "oracle/lost_locks.h"
#include "oracle/process_tree.h"
#include "raft/driver/timing.h"
#include "schedule/outcome.h"
#include "store/locks/wal_bytes.h"

static void prepare(void)
{
    holds_derive();
    lapses_derive();
    lost_locks_derive();
}

/* ---- Exclusion ---- */

static void judge_pair(const struct hold *a, const struct hold *b)
{
    const struct span both = {max_of(a->certain.from_us, b->certain.from_us),
                              min_of(a->certain.until_us, b->certain.until_us)};
    if (both.from_us >= both.until_us || a->range.first > b->range.last ||
        b->range.first > a->range.last ||
        !lock_calls_conflict(a->take, a->range, b->take, CERTAINLY))
        return;
    const struct span start = span_at(both.from_us);
    if (!file_is_lost(a->take->file, start, POSSIBLY) &&
        !file_is_lost(b->take->file, start, POSSIBLY))
        fail("two owners hold one lock: %s and %s", call_text(a->take), call_text(b->take));
    tally("lock", "has a successor");
}

/* ---- Refusals ---- */

static bool has_cause(const struct call *call)
{
    const struct span span = span_of(call);
    holds_for_each (hold)
        if (lock_calls_conflict(hold->take, hold->range, call, POSSIBLY) &&
            hold_may_exclude(hold, call->node, span) && lock_waits_may_have_turn(hold, span))
            return true;
    return false;
}

/* A holder's F_GETLK does not wait for the whole timeout. */
static bool may_expire(const struct call *test)
{
    holds_for_each (hold)
        if (hold->take->file == test->file && hold_is_possible(hold, -1, span_of(test)))
            return cluster_was_troubled(test->node, us_before(test->end.us, CALM_SETTLE_US),
                                        test->end.us);
    return false;
}

/* A lapse of the unlock's node has given it its turn. */
static bool may_be_woken_by_lapse(const struct hold *waiter, const struct call *unlock)
{
    const struct span span = span_of(unlock);
    return waiter->take->lock->waits && hold_may_exclude(waiter, unlock->node, span) &&
           lapses_include(unlock->node, (struct span){waiter->take->begin.us, span.until_us},
                          POSSIBLY);
}

/* The cluster may have another process's lock or turn on a byte that this one has got locally. */
static bool may_fail_to_move(const struct call *unlock)
{
    const struct span span = span_of(unlock);
    if (!wal_users_byte_is_in((uint64_t)unlock->lock->range.first,
                              (uint64_t)unlock->lock->range.last))
        return false;
    holds_for_each (own) {
        if (!own->is_granted || own->granted_index || !lock_calls_share_owner(own->take, unlock) ||
            !span_overlaps(own->possible, span))
            continue;
        holds_for_each (old)
            if ((old->take->node == unlock->node ? hold_is_possible(old, -1, span)
                                                 : may_be_woken_by_lapse(old, unlock)) &&
                lock_calls_conflict(old->take, old->range, own->take, POSSIBLY))
                return true;
    }
    return false;
}

static bool explains(const struct call *call)
{
    if (call->kind == CALL_LOCK && call->lock->action == LOCK_TESTS)
        return call->result == -ETIMEDOUT && may_expire(call) && excused("check-times-out");
    if (call->kind == CALL_LOCK && call->lock->action == LOCK_RELEASES)
        return call->result == -ENOLCK && may_fail_to_move(call) && excused("move-meets-old-lock");
    if (call->kind != CALL_LOCK || call->lock->action != LOCK_TAKES)
        return false;
    if (call->result == -EAGAIN)
        return !call->lock->waits && has_cause(call) && excused("lock-is-held");
    if (call->result == -EDEADLK)
        return lock_waits_may_deadlock(call) && excused("deadlock");
    /* The kernel's own answer for the wrong access mode, or if another thread has closed it. */
    return call->result == -EBADF &&
           (list_is_empty(&call->requests) ||
            !tree_has_file(call->process, call->file, span_of(call), CERTAINLY));
}

/* ---- F_GETLK ---- */

static bool is_shown_by_test(const struct hold *hold, const struct call *test)
{
    const struct span span = span_of(test);
    const bool is_local = !hold->granted_index && hold->take->node != test->node;
    return hold_excludes(hold, span) && !is_local &&
           lock_calls_conflict(hold->take, hold->range, test, CERTAINLY) &&
           (test->node == hold->take->node || hold->range.is_exclusive ||
            test->lock->range.is_exclusive);
}

static void judge_test(const struct call *test)
{
    const struct lock_call *lock = test->lock;
    if (lock->has_found && !has_cause(test))
        fail("F_GETLK finds a lock that no owner holds: %s", call_text(test));
    holds_for_each (hold)
        if (!lock->has_found && is_shown_by_test(hold, test))
            fail("F_GETLK misses a lock: %s, and %s", call_text(test), call_text(hold->take));
}

/* ---- Without a quorum ---- */

/* The fault that has cut its node off from the call's beginning to its end; or NULL. */
static const struct fault_record *find_cut(const struct call *call)
{
    const struct fault_record *r;
    for (unsigned k = 0; (r = fault_record(k)); k++) {
        const enum fault_kind kind = r->fault.kind;
        if ((kind == FAULT_OUTAGE || (kind == FAULT_CUT && r->fault.node == call->node)) &&
            r->began_us < call->begin.us && call->begin.us < r->ended_us)
            return r;
    }
    return NULL;
}

static bool holds_flock(const struct call *test)
{
    holds_for_each (hold)
        if (hold->take->file == test->file && hold->take->lock->family == LOCK_FLOCK &&
            hold->is_granted && span_covers(hold->certain, span_of(test)))
            return true;
    return false;
}

/* A read lease outlasts a cut for a moment. */
static void judge_without_quorum(const struct call *call)
{
    const struct fault_record *cut = find_cut(call);
    if (!cut || fault_record(1) || lock_call_is_local(call))
        return;
    if (call->lock->action != LOCK_RELEASES && call->result >= 0 && call->end.us < cut->ended_us &&
        call->begin.us > cut->began_us + RAFT_DRIVER_ELECTION_US)
        fail("a lock call succeeds without a quorum: %s", call_text(call));
    const uint64_t lease_us = lock_lease_us();
    const uint64_t due_us = call->begin.us + lease_us - lease_us / 4;
    if (call->lock->action == LOCK_TESTS && holds_flock(call) &&
        min_of(call->end.us, cut->ended_us) > due_us + CALM_MOMENT_US)
        fail("a holder's F_GETLK outlasts three quarters of lock_lease: %s", call_text(call));
}

/* ---- What a holder sees ---- */

static bool is_made_under(const struct call *change, const struct hold *hold)
{
    return hold->is_granted && change->process == hold->take->process &&
           hold->certain.from_us <= change->begin.us && change->end.us <= hold->certain.until_us;
}

/* Only a lock's command settles the changes in doubt. */
static bool may_outlast(const struct action *change, const struct hold *later)
{
    return change->is_in_doubt && lock_call_is_local(later->take) &&
           excused("doubt-outlasts-local-lock");
}

/* Also a change in doubt: it must not land under a later holder's lock. */
static bool orders(const struct action *first, const struct action *second)
{
    if (!(second->does & DOES_READ) || !(first->does & (DOES_WRITE | DOES_RESIZE)))
        return false;
    holds_for_each (later) {
        if (!later->is_granted || later->take->process != second->call->process ||
            later->take->end.order > second->call->begin.order ||
            later->take->end.order < first->call->begin.order ||
            file_is_lost(later->take->file, span_at(later->take->end.us), POSSIBLY))
            continue;
        holds_for_each (earlier)
            if (is_made_under(first->call, earlier) &&
                lock_calls_conflict(earlier->take, earlier->range, later->take, CERTAINLY) &&
                !may_outlast(first, later))
                return true;
    }
    return false;
}

/*
 * Only giving up the users' byte of a -shm file, or a wait for buffered changes, can fail as a lock
 * does. restart_errors.c judges crashes.
 */
static void judge_unlock(const struct call *call)
{
    const bool has_failed =
        call->result == -EROFS || call->result == -ENOSPC || call->result == -ETIMEDOUT;
    if (has_failed && !strstr(call->path, "-shm") &&
        !(call->file->open->flags & (O_CREAT | O_TRUNC)) && !buffered_volume_of(call->path) &&
        !call_meets_queue(call) &&
        !restarts_crashed_between(call->node, call->begin.us, call->end.us))
        fail("an unlock fails: %s gives %s", call_text(call), result_text(call->result));
}

static void judge(void)
{
    holds_for_each (a)
        for (const struct hold *b = array_items(const struct hold, &holds); a->is_granted && b < a;
             b++)
            if (b->is_granted)
                judge_pair(a, b);
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->kind != CALL_LOCK)
            continue;
        if (call->lock->action == LOCK_TESTS && call->result >= 0)
            judge_test(call);
        if (call->lock->action == LOCK_RELEASES)
            judge_unlock(call);
        judge_without_quorum(call);
    }
    lock_waits_judge();
    lapses_judge();
}

const struct topic locks_topic = {
    .prepare = prepare, .explains = explains, .orders = orders, .judge = judge};
