/* SPDX-License-Identifier: MIT */
/* precedence.c - real time, and what a node promises beyond it. */
#include "oracle/precedence.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"

/* A read sees its node's replica, which has each change that has returned there. */
static bool has_returned_before(const struct action *a, const struct action *b)
{
    const bool is_in_replica = a->call->node == b->call->node && !a->is_deferred &&
                               (a->does & (CHANGES_CONTENT | DOES_TRANSACT)) &&
                               call_may_change(a->call) && !a->error && !b->may_be_old;
    return a->latest < (is_in_replica ? b->call->begin.order : b->earliest);
}

/* What has timed out never lands after a later change of its node. */
static bool ends_doubt(const struct model *model, const struct action *a, const struct action *b)
{
    const bool is_replicated = (b->does & DOES_WRITE)
                                   ? !model->group->moves_names
                                   : (b->does & USES_NAMES) && call_may_change(b->call);
    return a->is_in_doubt && is_replicated && !b->is_optional && !b->error &&
           a->call->node == b->call->node && a->call->end.order < b->call->begin.order &&
           a->use != b->use;
}

/* ---- On its own node, a deferred change has happened when its open has returned ---- */

static bool is_local_and_earlier(const struct action *deferred, const struct action *b)
{
    return deferred->is_deferred && !deferred->is_optional && !b->is_optional &&
           deferred->use != b->use && deferred->call->node == b->call->node &&
           deferred->call->end.order < b->call->begin.order;
}

/* The refusal of full disks may still be on its way when the call begins. */
static bool may_pass_refusal(const struct model *model, const struct action *deferred,
                             const struct action *b)
{
    const struct call *call = b->call;
    return (delays_include_full_disks(excess_of(call->begin.us, delays_longest_us()),
                                      call->end.us) ||
            deferred_may_meet_part(model->group, deferred, call)) &&
           excused("truncation-refused");
}

static bool puts_file(const struct model *model, const struct action *b, const char *path)
{
    if (b->does != DOES_TRANSACT || b->error || model->group->moves_names)
        return false;
    transaction_for_each (line, b->call->transaction)
        if (line->kind == LINE_PUT && strcmp(line->path, path) == 0)
            return true;
    return false;
}

bool precedes(const struct model *model, const struct action *first, const struct action *second)
{
    if (has_returned_before(first, second) || ends_doubt(model, first, second) ||
        ((model->rules & RULE_TOPIC_ORDER) && topics_order(first, second)))
        return true;
    return is_local_and_earlier(first, second) && puts_file(model, second, first->call->path) &&
           !may_pass_refusal(model, first, second);
}

/* ---- Truncations of the same file ---- */

static bool is_seen_by_holder(const struct action *truncation, const struct action *b)
{
    return (b->does & (DOES_READ | DOES_SIZE)) && !b->may_be_old && !b->foreseen &&
           holder_surely_is(b->call, truncation->call->file) &&
           delays_are_ordinary(truncation->call->begin.us, b->call->end.us);
}

/* Another node has emptied the file between the open and a first write at an offset. */
static bool is_overtaken(const struct action *deferred, const struct action *b)
{
    const struct use *use = deferred->use;
    const struct action *write = use->first_write;
    return b->does == DOES_EMPTY && !b->is_optional && use->is_inseparable && write &&
           write->offset > 0 && value_data(use->written)[0] == '\0' &&
           b->earliest > use->call->end.order && b->latest < write->earliest;
}

bool precedes_in_one_file(const struct model *model, const struct action *first,
                          const struct action *second)
{
    if (first->does != DOES_EMPTY || !first->is_deferred)
        return false;
    if ((model->rules & RULE_OVERTAKEN) && is_overtaken(first, second))
        return true;
    return is_local_and_earlier(first, second) &&
           ((second->does & FILLS_FILE) || is_seen_by_holder(first, second)) &&
           !may_pass_refusal(model, first, second);
}
