/* SPDX-License-Identifier: MIT */
/* quotas.c - finds the entry that a quota has refused. */
#include "oracle/quotas.h"

#include <errno.h>
#include <string.h>

#include "cluster/log.h"
#include "oracle/actions.h"
#include "oracle/buffered_changes.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"

/* ---- Changes of the tree ---- */

static bool creates(const struct command *command, const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;
    return command->op == COMMAND_CREATE && command->name_bytes == strlen(name) &&
           memcmp(command->name, name, command->name_bytes) == 0;
}

static bool is_command_of(const struct command *command, const struct call *call)
{
    switch (command->op) {
    case COMMAND_CREATE:
        return creates(command, call->path);
    case COMMAND_WRITE:
        return call->kind == CALL_WRITE;
    case COMMAND_SETATTR:
        return call->kind == CALL_TRUNCATE;
    case COMMAND_FALLOCATE:
        return call->kind == CALL_ALLOCATE;
    case COMMAND_SETXATTR:
        return call->kind == CALL_SET_ATTRIBUTE;
    case COMMAND_MKDIR:
        return call->kind == CALL_MKDIR;
    case COMMAND_LINK:
        return call->kind == CALL_LINK;
    case COMMAND_TRANSACTION:
        return call->kind == CALL_TRANSACTION;
    default:
        return false;
    }
}

/* Its result has reached the call's node between those times. */
static bool was_refused(const struct call *call, uint64_t from_us, uint64_t until_us)
{
    for (uint64_t i = 1; buffered_volume_of(call->path) && i <= log_last_index(); i++) {
        const struct log_entry *e = log_entry(i);
        if (e->node == call->node && e->status == -EDQUOT && e->committed_us <= until_us &&
            e->applied_us[e->node] >= from_us && is_command_of(&e->command, call))
            return true;
    }
    return false;
}

/* ---- Deleted files, which each node counts for itself ---- */

static bool limits_bytes(const struct call *change)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (strcmp(call->name, "set-volume") == 0 && strstr(call->data, "quota=") &&
            call->begin.order < change->end.order &&
            buffered_volume_of(call->path) == buffered_volume_of(change->path))
            return true;
    return false;
}

static bool may_grow_deleted_file(const struct call *change)
{
    if (!change->file || (change->kind != CALL_WRITE && change->kind != CALL_TRUNCATE &&
                          change->kind != CALL_ALLOCATE))
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_may_remove(call) && call->begin.order < change->end.order &&
            (call->result < 0 || call->end.order > change->file->open->begin.order) &&
            paths_are_connected(change->path, call->path))
            return true;
    return false;
}

bool quota_explains(const struct call *call)
{
    if (call_may_change(call) && was_refused(call, call->begin.us, call->end.us))
        return excused("quota");
    return limits_bytes(call) && may_grow_deleted_file(call) && excused("quota-of-deleted-files");
}
