/* SPDX-License-Identifier: MIT */
/* actions.c - translates calls into actions: opens and changes here, and the rest elsewhere. */
#include "oracle/actions.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>

#include "base/number.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "oracle/calm.h"
#include "oracle/deadlines.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"
#include "oracle/translation.h"

/* ---- Any call ---- */

/* The kernel asks for a new file's attributes, so its open can still fail if the mount ends. */
static bool has_created(const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link)
        if (request->opcode == FUSE_CREATE && request->answered_us != NEVER && !request->error)
            return true;
    return false;
}

static bool is_in_doubt(const struct call *call)
{
    if (call->result == -ENOTCONN)
        return has_created(call);
    return call->result == -ETIMEDOUT || call->result == -EINTR || call->result == -ECONNABORTED;
}

/* Whether the error tells something about the files, which the model then checks. */
static bool is_answer(const struct call *call, unsigned does)
{
    switch (-call->result) {
    case ENOENT:
    case EEXIST:
        return does & (DOES_BIND | USES_NAMES);
    case ENOTEMPTY:
    case ECANCELED:
        return does & USES_NAMES;
    case ENODATA:
        return does == DOES_GET;
    default:
        return false;
    }
}

void leave_open(struct action *action)
{
    action->is_optional = true;
    action->latest = action->earliest < history.rested.order ? history.rested.order : UINT64_MAX;
}

struct action *add_action(struct name_group *group, struct use *use, const struct call *call,
                          unsigned does)
{
    const enum fate fate = topics_fate(call);
    const bool answers = is_answer(call, does);
    const bool has_failed = call->result < 0 && !answers;
    const bool only_looks = answers || (does & (EXAMINES_FILE | DOES_LOOK)) ||
                            (does == DOES_TRANSACT && !call_may_change(call));
    use->is_certain &= fate == FATE_AS_RETURNED;
    if (only_looks && (has_failed || fate != FATE_AS_RETURNED))
        return NULL;
    if (has_failed && !(call_may_change(call) && (is_in_doubt(call) || fate == FATE_UNKNOWN)))
        return NULL;
    group->is_too_large |= group->action_count == GROUP_ACTIONS;
    struct action *action = &group->actions[group->is_too_large ? 0 : group->action_count++];
    *action = (struct action){.does = does,
                              .use = use,
                              .call = call,
                              .earliest = call->begin.order,
                              .latest = call->end.order,
                              .is_optional = fate != FATE_AS_RETURNED,
                              .is_in_doubt = has_failed,
                              .is_forbidden = fate == FATE_ABSENT,
                              .error = answers ? (int)-call->result : 0,
                              .name = use->name,
                              .new_name = group_name(group, call->new_path)};
    if (has_failed)
        leave_open(action);
    return action;
}

struct use *add_use(struct name_group *group, const struct call *call)
{
    group->is_too_large |= group->use_count == GROUP_USES;
    struct use *use = &group->uses[group->is_too_large ? 0 : group->use_count++];
    *use = (struct use){.call = call, .name = group_name(group, call->path), .is_certain = true};
    return use;
}

static struct use *use_of(struct name_group *group, const struct open_record *file)
{
    struct use *use = group->uses;
    while (use->call != file->open)
        use++;
    return use;
}

/* ---- Opens and changes ---- */

static void defer(struct action *action)
{
    action->is_deferred = true;
    action->excuse = "deferred-truncation";
    leave_open(action);
}

/* The daemon learns of a last close only after it has returned. */
static bool overlaps_own_value(struct name_group *group, const struct call *open)
{
    uses_for_each (use, group) {
        const struct open_record *file = use->call->file;
        if (use->is_rewrite && file && file != open->file && holder_may_be(open, file) &&
            holder_has_written(file, open->end) &&
            holder_last_gone(file).us >= excess_of(open->begin.us, delays_longest_us()))
            return true;
    }
    return false;
}

/* A write never waits for the node's turn, so it can join an open that has got that already. */
static bool overlaps_late_value(struct name_group *group, const struct call *open)
{
    uses_for_each (use, group) {
        const struct open_record *file = use->call->file;
        if (use->is_rewrite && file && file != open->file && use->call->node == open->node &&
            holder_writes_during(file, open) &&
            holder_last_gone(file).us >= excess_of(open->end.us, delays_longest_us()))
            return true;
    }
    return false;
}

/* The daemon cannot tell. An unlisted process's first thread is no kernel worker. */
bool open_may_be_io_uring(const struct call *open)
{
    const enum task_visibility visibility = open->process->obstacles.visibility;
    return (visibility == TASK_FOREIGN ||
            (visibility == TASK_UNLISTED && strcmp(open->thread, open->process->name) != 0)) &&
           excused("unseen-open-empties");
}

static void translate_open(struct name_group *group, const struct call *call)
{
    struct use *use = add_use(group, call);
    const bool is_write_only = (call->flags & O_ACCMODE) == O_WRONLY;
    const bool is_exclusive = (call->flags & O_CREAT) && (call->flags & O_EXCL);
    const bool defers = is_write_only && !is_exclusive && !(call->flags & O_APPEND) &&
                        !(call->file && call->file->was_created);
    use->is_rewrite =
        !(call->flags & O_APPEND) && ((call->flags & O_TRUNC) || (is_write_only && is_exclusive));
    use->bind = add_action(group, use, call, DOES_BIND);
    if (!use->bind || use->bind->error)
        return;
    if (!(call->flags & O_TRUNC) || is_exclusive)
        return;
    use->truncation = add_action(group, use, call, DOES_EMPTY);
    if (defers && call->file) {
        defer(use->truncation);
    } else if (call->file && use->is_rewrite && overlaps_own_value(group, call)) {
        defer(use->truncation);
        use->truncation->excuse = "deferred-beside-a-value";
    } else if (call->file && use->is_rewrite && overlaps_late_value(group, call)) {
        defer(use->truncation);
        use->truncation->excuse = "deferred-beside-a-late-value";
    } else if (call->file && use->is_rewrite && call->file->was_created &&
               holder_has_rival_creator(call, call)) {
        defer(use->truncation);
        use->truncation->excuse = "deferred-beside-a-creator";
    }
}

static void translate_write(struct name_group *group, struct use *use, const struct call *call)
{
    const size_t bytes = call->result >= 0 ? (size_t)call->result : call->data_bytes;
    struct action *action = bytes ? add_action(group, use, call, DOES_WRITE) : NULL;
    if (!action)
        return;
    action->offset = call->offset;
    action->is_first = !use->written;
    action->is_streamed = use->is_rewrite && deadlines_have_ended_rewrite(call);
    action->data = value_of(call->data, bytes);
    if (call->offset >= 0)
        action->written = value_written(use->written, (size_t)call->offset, action->data);
    if (call->result >= 0)
        use->written = action->written;
    if (!use->first_write)
        use->first_write = action;
    use->last_write = action;
    use->ends_emptied = false;
    confirm_deferred(use, call);
}

static void translate_resizing(struct name_group *group, struct use *use, const struct call *call)
{
    const bool allocates = call->kind == CALL_ALLOCATE;
    const unsigned does = allocates ? DOES_ALLOCATE : call->length ? DOES_RESIZE : DOES_EMPTY;
    struct action *action = add_action(group, use, call, does);
    if (!action)
        return;
    action->offset = call->length;
    use->ends_emptied |= does == DOES_EMPTY;
    use->is_rewrite |= call->file && does == DOES_EMPTY && !(use->call->flags & O_APPEND) &&
                       (!use->first_write || use->first_write->is_in_doubt);
    if (!allocates)
        use->written = value_resized(use->written, (size_t)call->length);
    confirm_deferred(use, call);
}

static void translate_with_file(struct name_group *group, struct use *use, const struct call *call)
{
    struct action *action;
    switch (call->kind) {
    case CALL_WRITE:
        translate_write(group, use, call);
        break;
    case CALL_TRUNCATE:
    case CALL_ALLOCATE:
        translate_resizing(group, use, call);
        break;
    case CALL_SET_ATTRIBUTE:
        if ((action = add_action(group, use, call, DOES_SET)))
            action->data = value_of(call->data, call->data_bytes);
        break;
    case CALL_LINK:
        add_action(group, use, call, DOES_LINK);
        break;
    case CALL_READ:
        translate_read(group, use, call);
        break;
    case CALL_STAT:
        translate_stat(group, use, call);
        break;
    case CALL_OTHER_READ:
        translate_getxattr(group, use, call);
        break;
    case CALL_FSYNC:
    case CALL_CLOSE:
        translate_ending(use, call);
        break;
    default:
        break;
    }
    use->has_failed |= call->result < 0 && call_may_change(call);
}

static void translate_call(struct name_group *group, const struct call *call)
{
    if (call->kind == CALL_OPEN) {
        translate_open(group, call);
    } else if (call->file) {
        translate_with_file(group, use_of(group, call->file), call);
    } else if (call->kind != CALL_OTHER_READ && call->kind != CALL_OTHER_CHANGE &&
               !translate_names(group, call)) {
        struct use *use = add_use(group, call);
        use->bind = add_action(group, use, call, DOES_BIND);
        if (use->bind && !use->bind->error)
            translate_with_file(group, use, call);
    }
}

/* ---- What follows from all calls together ---- */

static bool has_rewrite(const struct name_group *group, const struct call *call)
{
    for (const struct use *use = group->uses; use < group->uses + group->use_count; use++)
        if (use->is_rewrite && use->call->file && holder_may_be(call, use->call->file))
            return true;
    return false;
}

/* It is no part of a whole value. */
static bool is_plain_change(const struct action *action)
{
    const struct use *use = action->use;
    if (action->does & DOES_WRITE)
        return !use->is_whole || value_data(use->written)[0] == '\0' ||
               (use->first_write->offset > 0 && excused("range-is-no-value"));
    if (action->does & DOES_EMPTY)
        return !use->is_rewrite || (use->first_write && use->first_write < action);
    return (action->does & CHANGES_CONTENT) ||
           (action->does == DOES_TRANSACT && action->sees_parts);
}

static bool is_shared(const struct name_group *group, const struct use *use)
{
    for (const struct action *a = group->actions; a < group->actions + group->action_count; a++)
        if (is_plain_change(a) && a->earliest < use->last_write->latest &&
            a->latest > use->call->begin.order)
            return true;
    return use->has_old_rules; /* there a part counts even if it was refused */
}

static bool may_find_parts(const struct name_group *group, const struct use *use)
{
    for (const struct action *a = group->actions; a < group->actions + group->action_count; a++)
        if (a->use != use && a->earliest < use->call->end.order && is_plain_change(a))
            return true;
    return false;
}

bool deferred_may_meet_part(const struct name_group *group, const struct action *deferred,
                            const struct call *call)
{
    const struct call *open = deferred->call;
    for (const struct action *a = group->actions; a < group->actions + group->action_count; a++)
        if (a->call != call && a->use != deferred->use && (a->does & FILLS_FILE) &&
            a->latest > open->begin.order && a->earliest < call->end.order &&
            (a->call->node != open->node || a->earliest < open->end.order) && is_plain_change(a))
            return true;
    return false;
}

static bool may_be_whole(const struct use *use)
{
    return use->call->file && use->is_certain && !use->ends_emptied;
}

static void complete_action(const struct name_group *group, struct action *action)
{
    if (action->does & (DOES_READ | DOES_TRANSACT))
        action->sees_parts |= has_rewrite(group, action->call);
}

void group_translate(struct name_group *group)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->kind == CALL_LIST)
            translate_listing(group, call);
        else if (group_name(group, call->path) >= 0)
            translate_call(group, call);
        if (group->is_too_large)
            return;
    }
    for (int i = 0; i < group->action_count; i++)
        complete_action(group, &group->actions[i]);
    uses_for_each (use, group)
        use->is_whole = may_be_whole(use) && deadlines_keep_rewrite(group, use, use->first_write);
    uses_for_each (use, group)
        if (use->truncation && use->truncation->is_deferred)
            complete_deferred(group, use);
    uses_for_each (use, group) {
        use->may_find_parts = may_find_parts(group, use);
        use->has_old_rules = use->call->file && calm_has_old_rules(use->call->file);
        use->is_prompt = may_be_whole(use) && deadlines_keep_rewrite(group, use, NULL);
        use->is_shared = use->is_whole && is_shared(group, use);
        use->is_inseparable = use->is_certain && !use->may_find_parts &&
                              deadlines_keep_deferred(group, use) &&
                              !open_may_be_io_uring(use->call);
    }
}
