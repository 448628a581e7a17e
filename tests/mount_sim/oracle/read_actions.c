/* SPDX-License-Identifier: MIT */
/*
 * read_actions.c - translates the calls that examine a file.
 *
 * A read sees its node's replica, which has at least what its open has seen. One that continues a
 * version ("One version" in docs/reference/consistency.md) is added to the action of the first.
 */
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"
#include "oracle/translation.h"
#include "schedule/outcome.h"

/* ---- Reads ---- */

/* A lock on its node, or its own process's change. */
static bool may_end_version(const struct call *first, const struct call *next)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->node == next->node && call_overlaps(call, first->begin, next->end) &&
            (call->kind == CALL_LOCK || (call->process == first->process && call_may_change(call))))
            return true;
    return false;
}

static bool changes_content(const struct call *call, const char *path)
{
    if (!call->transaction)
        return (call->kind == CALL_WRITE || call->kind == CALL_TRUNCATE ||
                call->kind == CALL_ALLOCATE) &&
               call_names(call, path);
    transaction_for_each (line, call->transaction)
        if (line->kind == LINE_PUT && strcmp(line->path, path) == 0)
            return true;
    return false;
}

/* The reading thread has changed that file. */
static bool has_ended_version(const struct name_group *group, const struct call *first,
                              const struct call *next)
{
    if (group->moves_names || first->process->obstacles.visibility == TASK_FOREIGN)
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->thread == first->thread && call->result >= 0 &&
            call->begin.order > first->end.order && call->end.order < next->begin.order &&
            changes_content(call, next->path))
            return true;
    return false;
}

static void continue_version(struct action *action, const struct call *call)
{
    const size_t known = value_bytes(action->data) - (size_t)call->offset;
    const bool reaches_end = call->result < call->length;
    if (memcmp(value_data(action->data) + call->offset, call->data,
               min_of(known, call->data_bytes)) != 0 ||
        (call->data_bytes > known && action->reaches_end) ||
        (call->data_bytes < known && reaches_end))
        fail("a reader has got two versions: %s", call_text(call));
    if (call->data_bytes)
        action->data = value_written(action->data, (size_t)call->offset,
                                     value_of(call->data, call->data_bytes));
    action->reaches_end |= reaches_end;
}

static struct action *add_read(struct name_group *group, struct use *use, const struct call *call)
{
    struct action *action = add_action(group, use, call, DOES_READ);
    if (!action)
        return NULL;
    action->earliest = use->call->begin.order;
    action->offset = call->offset;
    action->data = value_of(call->data, call->data_bytes);
    action->sees_parts = call->offset > 0;
    action->reaches_end = call->result < call->length;
    return action;
}

void translate_read(struct name_group *group, struct use *use, const struct call *call)
{
    struct version *version = &use->version;
    struct action *action = NULL;
    if (call->result < 0) {
        version->action = NULL;
        return;
    }
    if (version->first && (call->offset <= version->start || call->offset > version->end ||
                           has_ended_version(group, version->first, call)))
        *version = (struct version){0};
    if (version->first && (group->has_large_values || topics_fate(call) != FATE_AS_RETURNED ||
                           may_end_version(version->first, call)))
        version->action = NULL;

    if (version->action)
        continue_version(version->action, call);
    else if ((action = add_read(group, use, call)))
        action->may_be_old = version->first != NULL;

    if (call->offset == 0 && (use->call->flags & O_ACCMODE) == O_RDONLY)
        *version = (struct version){.first = call, .action = action};
    version->start = call->offset;
    version->end = call->offset + call->result;
    if (call->result == 0)
        *version = (struct version){0};
}

/* ---- Attributes ---- */

static const struct action *deferred_change(const struct use *use)
{
    return use->truncation && use->truncation->is_deferred ? use->truncation : NULL;
}

/* The daemon asks only whether the caller has any descriptor with a rewrite or a deferred change.
 */
static bool may_share_turn(struct name_group *group, const struct call *call)
{
    for (const struct use *own = group->uses; own < group->uses + group->use_count; own++) {
        if (!own->is_rewrite || !own->call->file || !holder_may_be(call, own->call->file))
            continue;
        uses_for_each (use, group)
            if (use->truncation && use->truncation->is_deferred && use->call->node == call->node &&
                !holder_may_be(call, use->call->file) &&
                use->call->end.order > own->call->begin.order &&
                use->call->begin.order < call->end.order &&
                !holder_has_written(use->call->file, call->begin) &&
                holder_last_gone(use->call->file).order > call->begin.order)
                return excused("sharer-foresees");
    }
    return false;
}

/* False: there are several. */
static bool find_foreseen(struct name_group *group, const struct call *call,
                          const struct action **foreseen)
{
    if (may_share_turn(group, call))
        return false;
    uses_for_each (use, group) {
        if (!deferred_change(use) || !holder_may_be(call, use->call->file))
            continue;
        if (*foreseen)
            return false;
        *foreseen = deferred_change(use);
    }
    return true;
}

void translate_stat(struct name_group *group, struct use *use, const struct call *call)
{
    const struct action *foreseen = NULL;
    if (call->result == 0 && !find_foreseen(group, call, &foreseen))
        return;
    struct action *action = add_action(group, use, call, DOES_SIZE);
    if (!action)
        return;
    action->offset = call->result;
    action->foreseen = foreseen;
    action->sees_parts = foreseen != NULL;
}

void translate_getxattr(struct name_group *group, struct use *use, const struct call *call)
{
    const bool is_known = call->attribute && strcmp(call->attribute, HISTORY_XATTR) == 0;
    struct action *action = is_known ? add_action(group, use, call, DOES_GET) : NULL;
    if (!action)
        return;
    action->data = value_of(call->data, call->data_bytes);
}
