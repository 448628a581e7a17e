/* SPDX-License-Identifier: MIT */
/* name_actions.c - translates the calls on names, transactions and listings. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/restarts.h"
#include "oracle/listings.h"
#include "oracle/translation.h"

static void add_look(struct name_group *group, const struct call *call, const char *path, int error)
{
    struct action *action = add_action(group, add_use(group, call), call, DOES_LOOK);
    if (!action)
        return;
    action->name = group_name(group, path);
    action->error = error;
}

/* The kernel looks the two names up at different moments, and decides these errors by one. */
static bool translate_refusal(struct name_group *group, const struct call *call)
{
    const bool is_by_target = call->flags == RENAME_EXCHANGE || call->kind == CALL_LINK;
    if (call->result == -EEXIST)
        add_look(group, call, call->new_path, EEXIST);
    return call->result == -EEXIST || (call->result == -ENOENT && is_by_target);
}

bool translate_names(struct name_group *group, const struct call *call)
{
    if (call->new_path && translate_refusal(group, call))
        return true;
    unsigned does;
    switch (call->kind) {
    case CALL_RENAME:
        does = DOES_RENAME;
        break;
    case CALL_UNLINK:
    case CALL_RMDIR:
        does = DOES_UNLINK;
        break;
    case CALL_MKDIR:
        does = DOES_MKDIR;
        break;
    case CALL_TRANSACTION:
        does = DOES_TRANSACT;
        break;
    default:
        return false;
    }
    add_action(group, add_use(group, call), call, does);
    return true;
}

/*
 * A listed name has existed when the listing started, and one that is not listed was absent at some
 * moment. A crash loses where the listing ends, so it may show later names too.
 */
void translate_listing(struct name_group *group, const struct call *call)
{
    const bool has_end = !restarts_crashed_between(call->node, call->begin.us, call->end.us);
    struct use *use = NULL;
    for (int i = 0; call->result >= 0 && i < group->name_count; i++) {
        const char *name = path_within(call->path, group->paths[i]);
        if (!name)
            continue;
        use = use ? use : add_use(group, call);
        struct action *action = add_action(group, use, call, DOES_LOOK);
        if (!action)
            return;
        action->name = i;
        action->error = listing_count(call, name) ? EEXIST : ENOENT;
        if (action->error == EEXIST && has_end)
            action->latest = call->started.order;
    }
}
