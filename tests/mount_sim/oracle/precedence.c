/* SPDX-License-Identifier: MIT */
/* precedence.c - real time, and what a node promises beyond it. */
#include "oracle/precedence.h"

#include "cluster/fault.h"

/* Without moves, one name is one file. */
static bool is_same_file(const struct model *model, const struct action *a, const struct action *b)
{
    return !model->group->moves_names && a->use != b->use;
}

/* A read sees its node's replica, which has each change that has returned there. */
static bool has_returned_before(const struct action *a, const struct action *b)
{
    const bool is_in_replica = a->call->node == b->call->node && !a->is_deferred &&
                               (a->does & (DOES_EMPTY | DOES_RESIZE | DOES_WRITE));
    return a->latest < (is_in_replica ? b->call->begin.order : b->earliest);
}

/* What has timed out never lands after a later change of its node. */
static bool ends_doubt(const struct model *model, const struct action *a, const struct action *b)
{
    const bool is_replicated = (b->does & DOES_WRITE) ? !model->group->moves_names
                                                      : (b->does & (DOES_RENAME | DOES_UNLINK));
    return a->is_in_doubt && is_replicated && !b->is_optional && !b->error &&
           a->call->node == b->call->node && a->call->end.order < b->call->begin.order &&
           a->use != b->use;
}

/* On its own node, a deferred change has happened when its open has returned. */
static bool is_local_and_earlier(const struct action *deferred, const struct action *b)
{
    if (deferred->call->node != b->call->node || deferred->call->end.order > b->earliest)
        return false;
    return deferred->does & DOES_BIND ? !fault_record(0) : (b->does & DOES_WRITE) != 0;
}

/* Another node has emptied the file between the open and a first write at an offset. */
static bool is_overtaken(const struct action *deferred, const struct action *b)
{
    const struct use *use = deferred->use;
    return (deferred->does & b->does & DOES_EMPTY) && use->is_inseparable && use->first_write &&
           use->first_write->offset > 0 && value_data(use->written)[0] == '\0' &&
           b->earliest > use->call->end.order && b->latest < use->first_write->earliest;
}

bool precedes(const struct model *model, const struct action *first, const struct action *second)
{
    if (has_returned_before(first, second) || ends_doubt(model, first, second) ||
        ((model->rules & RULE_TOPIC_ORDER) && topics_order(first, second)))
        return true;
    if (!first->is_deferred || first->is_optional || second->is_optional ||
        !is_same_file(model, first, second))
        return false;
    return is_local_and_earlier(first, second) ||
           ((model->rules & RULE_OVERTAKEN) && is_overtaken(first, second));
}
