/* SPDX-License-Identifier: MIT */
/*
 * deferred_actions.c - by when a deferred truncation must have happened.
 *
 * "No empty value" in docs/reference/consistency.md lists what commits one. deadlines.h has the
 * opposite question.
 */
#include "base/number.h"
#include "machine/clock.h"
#include "machine/fiber.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"
#include "oracle/translation.h"

enum { TRUNCATION_US = SECOND, SLOW_CALL_US = 250 * MS };

static void confirm(struct action *change, uint64_t by_order)
{
    if (!change || !change->is_deferred || !change->use->is_certain)
        return;
    change->latest = change->is_optional ? by_order : min_of(change->latest, by_order);
    change->is_optional = false;
}

void confirm_deferred(struct use *use, const struct call *call)
{
    if (call->result < 0 || topics_fate(call) != FATE_AS_RETURNED)
        return;
    confirm(use->truncation, call->end.order);
}

/* ---- By its own descriptors ---- */

/* The daemon can recognize it as the last, and the program has seen its result. */
static bool is_plain_last_close(const struct call *close)
{
    if (close != close->file->last_close || close->is_implicit || close->was_signalled)
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == close->file && call != close &&
            call_overlaps(call, close->begin, close->end))
            return false;
    return true;
}

/* An earlier close that has failed does not excuse a later one. */
static bool was_told_of_failure(const struct call *ending)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == ending->file && call->kind != CALL_CLOSE && call->result < 0 &&
            call_may_change(call) && call->begin.order < ending->begin.order)
            return true;
    return false;
}

void translate_ending(struct use *use, const struct call *call)
{
    if (!was_told_of_failure(call) && (call->kind == CALL_FSYNC || is_plain_last_close(call)))
        confirm_deferred(use, call);
}

/* ---- Otherwise, if nothing can have refused it ---- */

static bool commits(const struct name_group *group, const struct use *use, const struct call *call)
{
    const struct open_record *file = use->call->file;
    if (call->node != use->call->node || call->begin.order < use->call->end.order || !call->file)
        return false;
    const bool is_same_file = !group->moves_names && group_name(group, call->path) == use->name;
    return (call->kind == CALL_FSYNC || (call->kind == CALL_READ && call->offset == 0)) &&
           is_same_file && holder_surely_is(call, file);
}

static void confirm_by_other_calls(const struct name_group *group, struct use *use)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (!delays_are_ordinary(use->call->begin.us, call->end.us))
            continue;
        if (commits(group, use, call) && !deferred_may_meet_part(group, use->truncation, call))
            confirm_deferred(use, call);
    }
}

/* Another program's change may put the deadline off, or make the truncation yield. */
static bool is_alone(const struct name_group *group, const struct use *own, uint64_t until_us)
{
    for (const struct use *use = group->uses; use < group->uses + group->use_count; use++) {
        const struct call *call = use->call;
        const struct moment end = call->file ? holder_last_gone(call->file) : call->end;
        if (use != own && call_may_change(call) && call->begin.us <= until_us &&
            end.us >= excess_of(own->call->begin.us, delays_longest_us()))
            return false;
    }
    return true;
}

/* The last moment before any call that begins after this time. */
static uint64_t order_at(uint64_t us)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->begin.us > us || call->begin.order > history.rested.order)
            return call->begin.order - 1;
    return UINT64_MAX - 1;
}

/* A call that waits at the first deadline puts it off, until one more has passed without it. */
static uint64_t truncation_due_us(const struct open_record *file)
{
    const bool starts_over = fibers_wake_late() && excused("deadline-starts-over");
    const uint64_t wait_us = starts_over ? 2 * TRUNCATION_US : TRUNCATION_US;
    const uint64_t first_us = file->opened_us + TRUNCATION_US;
    uint64_t due_us = file->opened_us + wait_us;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->node == file->open->node && call->begin.us < first_us &&
            call->end.us >= max_of(first_us, call->begin.us + SLOW_CALL_US) &&
            excused("deadline-is-put-off"))
            raise_to(&due_us, call->end.us + 2 * wait_us);
    return due_us;
}

static void confirm_by_time(const struct name_group *group, struct use *use)
{
    const struct open_record *file = use->call->file;
    const uint64_t due_us = truncation_due_us(file);
    const uint64_t until_us = min_of(due_us, holder_last_gone(file).us) + delays_longest_us();
    if (use->call->begin.order > history.rested.order || use->call->was_signalled ||
        !delays_are_ordinary(use->call->begin.us, until_us) || !is_alone(group, use, until_us))
        return;
    confirm(use->truncation, order_at(until_us));
}

void complete_deferred(struct name_group *group, struct use *use)
{
    if (!use->has_failed && !use->call->user && !group->has_directories) {
        confirm_by_other_calls(group, use);
        confirm_by_time(group, use);
    }
}
