/* SPDX-License-Identifier: MIT */
/* group.c - finds the names that have to be judged together (actions.h). */
#include <string.h>

#include "base/memory.h"
#include "oracle/actions.h"
#include "oracle/deadlines.h"
#include "schedule/schedule.h"

const char *path_within(const char *directory, const char *path)
{
    const size_t bytes = strlen(directory);
    if (strncmp(path, directory, bytes) != 0 || (bytes && path[bytes] != '/'))
        return NULL;
    const char *rest = path + bytes + (bytes != 0);
    return *rest && !strchr(rest, '/') ? rest : NULL;
}

static bool changes_directory(const struct call *call)
{
    return call->kind == CALL_MKDIR || call->kind == CALL_RMDIR;
}

bool path_is_changing_directory(const char *path)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (changes_directory(call) && strcmp(call->path, path) == 0)
            return true;
    return false;
}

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

static void add_children(struct name_group *group, const char *directory)
{
    const char *path;
    list_for_each_entry (const struct call, call, &history.calls, link)
        for (int i = 0; (path = call_path(call, i)); i++)
            if (path_within(directory, path))
                add_name(group, path);
    list_for_each_entry (const struct initial_name, name, &history.schedule->names, link)
        if (path_within(directory, name->path))
            add_name(group, name->path);
}

/* No call need name it, and then it never exists. */
static void add_missing_parent(struct name_group *group, const char *path)
{
    const char *slash = strrchr(path, '/');
    if (!slash)
        return;
    char *parent = memory_zalloc((size_t)(slash - path) + 1);
    memcpy(parent, path, (size_t)(slash - path));
    if (schedule_name(history.schedule, parent) || group_name(group, parent) >= 0)
        memory_free(parent);
    else
        add_name(group, parent);
}

static void add_connected(struct name_group *group, const char *known, const struct call *call)
{
    const char *path;
    if (changes_directory(call) && path_within(call->path, known))
        add_name(group, call->path);
    if (!call_names(call, known))
        return;
    for (int i = 0; (path = call_path(call, i)); i++)
        add_name(group, path);
    if (changes_directory(call))
        add_children(group, known);
    group->has_directories |= changes_directory(call);
    group->moves_names |= call_may_remove(call) || call->kind == CALL_LINK;
    group->has_large_values |=
        call_may_change(call) && call->offset + call->length > WHOLE_VALUE_BYTES;
}

void group_gather(struct name_group *group, const char *path)
{
    group->name_count = group->use_count = group->action_count = 0;
    group->moves_names = group->has_directories = false;
    group->has_large_values = group->is_too_large = false;
    add_name(group, path);
    for (int i = 0; i < group->name_count; i++)
        list_for_each_entry (const struct call, call, &history.calls, link)
            add_connected(group, group->paths[i], call);
    for (int i = 0; i < group->name_count; i++)
        add_missing_parent(group, group->paths[i]);
    for (int i = 0; i < group->name_count; i++) {
        group->parents[i] = -1;
        for (int k = 0; k < group->name_count; k++)
            if (path_within(group->paths[k], group->paths[i]))
                group->parents[i] = k;
    }
}

bool paths_are_connected(const char *path, const char *other)
{
    static struct name_group group;
    if (group_name(&group, path) < 0)
        group_gather(&group, path);
    return group_name(&group, other) >= 0;
}
