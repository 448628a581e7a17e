/* SPDX-License-Identifier: MIT */
/* actions.c - translates calls into actions. */
#include "oracle/actions.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "oracle/deadlines.h"

enum { MOST_ACTIONS_OF_A_CALL = 2 };

/* ---- Names ---- */

int group_name(const struct name_group *group, const char *path)
{
    for (int i = 0; path && i < group->name_count; i++)
        if (strcmp(group->paths[i], path) == 0)
            return i;
    return -1;
}

static void add_name(struct name_group *group, const char *path)
{
    if (group_name(group, path) >= 0)
        return;
    if (group->name_count == GROUP_NAMES)
        group->is_too_large = true;
    else
        group->paths[group->name_count++] = path;
}

void group_gather(struct name_group *group, const char *path)
{
    group->name_count = group->use_count = group->action_count = 0;
    group->moves_names = group->is_too_large = false;
    add_name(group, path);
    for (int known = 0; known < group->name_count;) {
        known = group->name_count;
        list_for_each_entry (const struct call, call, &history.calls, link) {
            if ((call->kind != CALL_RENAME && call->kind != CALL_UNLINK) ||
                (group_name(group, call->path) < 0 && group_name(group, call->new_path) < 0))
                continue;
            group->moves_names = true;
            add_name(group, call->path);
            add_name(group, call->new_path ? call->new_path : call->path);
        }
    }
}

/* ---- Any call ---- */

static bool is_in_doubt(const struct call *call)
{
    return call->result == -ETIMEDOUT || call->result == -EINTR || call->result == -ECONNABORTED;
}

static bool is_answer(const struct call *call, unsigned does)
{
    if (call->result == -EEXIST)
        return does == DOES_BIND;
    return call->result == -ENOENT && (does & (DOES_BIND | DOES_RENAME | DOES_UNLINK));
}

/* What is still open then has happened by the time of rest, or never does. */
static void leave_open(struct action *action)
{
    action->is_optional = true;
    action->latest = action->earliest < history.rested.order ? history.rested.order : UINT64_MAX;
}

/* NULL: it is void. */
static struct action *add_action(struct name_group *group, struct use *use, const struct call *call,
                                 unsigned does)
{
    const enum fate fate = topics_fate(call);
    const bool answers = is_answer(call, does);
    const bool has_failed = call->result < 0 && !answers;
    const bool only_looks = answers || (does & (DOES_READ | DOES_SIZE));
    use->is_certain &= fate == FATE_AS_RETURNED;
    if (only_looks && (has_failed || fate != FATE_AS_RETURNED))
        return NULL;
    if (has_failed && !(call_may_change(call) && (is_in_doubt(call) || fate == FATE_UNKNOWN)))
        return NULL;
    struct action *action = &group->actions[group->action_count++];
    *action = (struct action){.does = does,
                              .use = use,
                              .call = call,
                              .earliest = call->begin.order,
                              .latest = call->end.order,
                              .is_optional = fate != FATE_AS_RETURNED,
                              .is_in_doubt = has_failed,
                              .is_forbidden = fate == FATE_ABSENT,
                              .error = answers ? (int)-call->result : 0};
    if (has_failed)
        leave_open(action);
    return action;
}

static struct use *add_use(struct name_group *group, const struct call *call)
{
    struct use *use = &group->uses[group->use_count++];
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

/* ---- Deferred changes ---- */

static void defer(struct action *action)
{
    action->is_deferred = true;
    leave_open(action);
}

static void confirm_deferred(struct use *use, const struct call *call)
{
    struct action *const changes[] = {use->bind, use->truncation};
    if (call->result < 0 || !use->is_certain || topics_fate(call) != FATE_AS_RETURNED)
        return;
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        if (changes[i] && changes[i]->is_deferred && changes[i]->is_optional) {
            changes[i]->is_optional = false;
            changes[i]->latest = call->end.order;
        }
    }
}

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

/* ---- Each kind of call ---- */

static void translate_open(struct name_group *group, const struct call *call)
{
    struct use *use = add_use(group, call);
    const bool is_write_only = (call->flags & O_ACCMODE) == O_WRONLY;
    const bool is_exclusive = (call->flags & O_CREAT) && (call->flags & O_EXCL);
    const bool defers = is_write_only && !is_exclusive;
    use->is_rewrite =
        !(call->flags & O_APPEND) && ((call->flags & O_TRUNC) || (is_write_only && is_exclusive));
    use->bind = add_action(group, use, call, DOES_BIND);
    if (!use->bind || use->bind->error)
        return;
    if (defers && call->file && call->file->was_created)
        defer(use->bind);
    /* An open that defers truncates nothing if it fails, unless its caller has died in it. */
    if (!(call->flags & O_TRUNC) || is_exclusive || (defers && !call->file && !call->was_signalled))
        return;
    use->truncation = add_action(group, use, call, DOES_EMPTY);
    if (defers && call->file)
        defer(use->truncation);
}

static void translate_write(struct name_group *group, struct use *use, const struct call *call)
{
    const size_t bytes = call->result >= 0 ? (size_t)call->result : call->data_bytes;
    struct action *action = bytes ? add_action(group, use, call, DOES_WRITE) : NULL;
    if (!action)
        return;
    action->offset = call->offset;
    action->data = value_of(call->data, bytes);
    if (call->offset >= 0)
        action->written = value_written(use->written, (size_t)call->offset, action->data);
    if (call->result >= 0)
        use->written = action->written;
    if (!use->first_write)
        use->first_write = action;
    use->last_write = action;
    confirm_deferred(use, call);
}

static void translate_truncation(struct name_group *group, struct use *use, const struct call *call)
{
    struct action *action = add_action(group, use, call, call->length ? DOES_RESIZE : DOES_EMPTY);
    if (!action)
        return;
    action->offset = call->length;
    use->written = value_resized(use->written, (size_t)call->length);
    use->is_rewrite |=
        call->file && !call->length && !use->first_write && !(use->call->flags & O_APPEND);
    confirm_deferred(use, call);
}

/* A lock on its node, or its own process's change, lets a reader see the current content. */
static bool ends_version(const struct call *first, const struct call *next)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->node == next->node && call_overlaps(call, first->begin, next->end) &&
            (call->kind == CALL_LOCK || (call->process == next->process && call_may_change(call))))
            return true;
    return false;
}

static bool continues_version(const struct action *version, const struct call *call)
{
    return version && call->result >= 0 && call->offset == (int64_t)value_bytes(version->data) &&
           call->process == version->call->process && topics_fate(call) == FATE_AS_RETURNED &&
           value_bytes(version->data) + call->data_bytes <= WHOLE_VALUE_BYTES &&
           !ends_version(version->call, call);
}

/* The process has had a descriptor that writes to this name. */
static bool is_writer(const struct name_group *group, const struct process_record *process)
{
    list_for_each_entry (const struct open_record, file, &history.files, link)
        if (call_may_change(file->open) && group_name(group, file->open->path) >= 0 &&
            history_has_had(process, file))
            return true;
    return false;
}

/* It sees this node's replica, which has at least what its open has seen. */
static void translate_read(struct name_group *group, struct use *use, const struct call *call)
{
    const value_id data = value_of(call->data, call->data_bytes);
    struct action *action = use->version;
    if (continues_version(action, call)) {
        action->data = value_written(action->data, (size_t)call->offset, data);
    } else if ((action = add_action(group, use, call, DOES_READ))) {
        action->earliest = use->call->begin.order;
        action->offset = call->offset;
        action->data = data;
        action->sees_parts = call->offset > 0 || is_writer(group, call->process);
    }
    const bool is_read_only = (use->call->flags & O_ACCMODE) == O_RDONLY;
    use->version = action && is_read_only && action->offset == 0 && data ? action : NULL;
    if (action)
        action->reaches_end = call->result < call->length;
}

static void translate_on_file(struct name_group *group, const struct call *call)
{
    struct use *use = use_of(group, call->file);
    if (call->kind == CALL_WRITE)
        translate_write(group, use, call);
    else if (call->kind == CALL_TRUNCATE)
        translate_truncation(group, use, call);
    else if (call->kind == CALL_READ)
        translate_read(group, use, call);
    else if (!use->has_failed &&
             (call->kind == CALL_FSYNC || (call->kind == CALL_CLOSE && is_plain_last_close(call))))
        confirm_deferred(use, call);
    use->has_failed |= call->result < 0 && call_may_change(call);
}

static void translate_by_path(struct name_group *group, const struct call *call)
{
    struct action *action;
    struct use *use = add_use(group, call);
    if (call->kind == CALL_RENAME || call->kind == CALL_UNLINK) {
        action = add_action(group, use, call, call->new_path ? DOES_RENAME : DOES_UNLINK);
        if (action)
            action->new_name = group_name(group, call->new_path);
        return;
    }
    use->bind = add_action(group, use, call, DOES_BIND);
    if (!use->bind || use->bind->error)
        return;
    if (call->kind == CALL_TRUNCATE)
        translate_truncation(group, use, call);
    else if ((action = add_action(group, use, call, DOES_SIZE)))
        action->offset = call->result;
}

void group_translate(struct name_group *group)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (group_name(group, call->path) < 0)
            continue;
        group->is_too_large |= group->use_count == GROUP_USES ||
                               group->action_count + MOST_ACTIONS_OF_A_CALL > GROUP_ACTIONS;
        if (group->is_too_large)
            return;
        if (call->kind == CALL_OPEN)
            translate_open(group, call);
        else if (call->file)
            translate_on_file(group, call);
        else if (call->kind != CALL_OTHER_READ && call->kind != CALL_OTHER_CHANGE)
            translate_by_path(group, call);
    }
    for (struct use *use = group->uses; use < group->uses + group->use_count; use++) {
        if (!use->call->file || !use->is_certain || topics_disturb(use->call->file))
            continue;
        use->is_whole = deadlines_keep_rewrite(group, use);
        use->is_inseparable = deadlines_keep_deferred(group, use);
    }
}
