/* SPDX-License-Identifier: MIT */
/*
 * files.c - one order of the calls on regular files explains all that they have returned.
 *
 * That covers durability, linearizable reads, whole values, one version, atomic appends and
 * renames, and "EROFS: nothing happened". At rest, each file is read once more.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/array_items.h"
#include "base/text.h"
#include "machine/random.h"
#include "oracle/excuses.h"
#include "oracle/order_search.h"
#include "schedule/interpreter.h"
#include "schedule/outcome.h"

static bool is_special(const char *path)
{
    return strncmp(path, ".raft", strlen(".raft")) == 0 || strcmp(path, ".status") == 0 ||
           strcmp(path, ".leader") == 0;
}

static bool is_judged(const char *path)
{
    if (!path || !*path || is_special(path))
        return false;
    const struct initial_name *name = schedule_name(history.schedule, path);
    return (!name || name->kind == INITIAL_FILE) && !topics_own(path);
}

static bool has_path(const struct array *paths, const char *path)
{
    for (size_t i = 0; i < array_count(const char *, paths); i++)
        if (strcmp(array_items(const char *, paths)[i], path) == 0)
            return true;
    return false;
}

static void add_path(struct array *paths, const char *path)
{
    if (is_judged(path) && !has_path(paths, path))
        *array_add(const char *, paths) = path;
}

/* ---- At rest ---- */

static void probe(void)
{
    struct array paths = {0};
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call_may_change(call) && call->kind != CALL_LOCK) {
            add_path(&paths, call->path);
            add_path(&paths, call->new_path);
        }
    }
    struct actor *reader = actor_spawn("reader", (int)random_below("reader", 0, NODES));
    for (size_t i = 0; i < array_count(const char *, &paths); i++) {
        const char *path = array_items(const char *, &paths)[i];
        const int64_t result = interpreter_do(reader, "cat %s", words_quote(path, strlen(path)));
        if (result < 0 && result != -ENOENT)
            fail("at rest, reading %s gives %s", path, result_text(result));
    }
    actor_exit(reader, true);
    array_free(&paths);
}

/* ---- Errors ---- */

static bool has_moved(const struct call *call)
{
    list_for_each_entry (const struct call, move, &history.calls, link) {
        if ((move->kind != CALL_RENAME && move->kind != CALL_UNLINK) || move == call ||
            move->begin.order > call->end.order)
            continue;
        const char *const moved[] = {move->path, move->new_path, NULL};
        if (text_is_one_of(call->path, moved) ||
            (call->new_path && text_is_one_of(call->new_path, moved)))
            return true;
    }
    return false;
}

static bool is_by_path(const struct call *call)
{
    return !call->file && call->kind != CALL_OTHER_READ && call->kind != CALL_OTHER_CHANGE &&
           is_judged(call->path);
}

/* The search judges whether a name existed. No step sets an attribute. */
static bool explains(const struct call *call)
{
    switch (-call->result) {
    case ENOENT:
        return is_by_path(call);
    case EEXIST:
        return is_by_path(call) && call->kind == CALL_OPEN;
    case ESTALE:
        return is_by_path(call) && has_moved(call) && excused("path-changed");
    case ENODATA:
        return strcmp(call->name, "fgetxattr") == 0;
    default:
        return false;
    }
}

/* ---- The order ---- */

static bool is_possible(const struct name_group *group, unsigned dropped_rules)
{
    return order_search(group, RULES_ALL & ~dropped_rules) == ORDER_FOUND;
}

static void fail_by_broken_rule(const struct name_group *group)
{
    const char *path = group->paths[0];
    if (is_possible(group, RULE_OVERTAKEN))
        fail("%s: a write at an offset has emptied a finished value", path);
    if (is_possible(group, RULE_TOPIC_ABSENT))
        fail("%s: a change that must be absent has taken effect", path);
    if (is_possible(group, RULE_TOPIC_ORDER))
        fail("%s: a change has taken effect too late", path);
    if (is_possible(group, RULE_NOT_EMPTY))
        fail("%s: a failed write has left an empty value", path);
    if (is_possible(group, RULE_WHOLE))
        fail("%s: a value is not whole", path);
    fail("%s: no order of the calls explains their results", path);
}

static void judge_group(struct name_group *group)
{
    for (int i = 0; i < group->name_count; i++)
        if (!is_judged(group->paths[i]))
            return;
    group_translate(group);
    const enum order_result result = order_search(group, RULES_ALL);
    if (result == ORDER_IMPOSSIBLE)
        fail_by_broken_rule(group);
    if (result == ORDER_UNDECIDED)
        outcome_note_undecided();
}

static void judge(void)
{
    static struct name_group group;
    struct array judged = {0};
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (!is_judged(call->path) || has_path(&judged, call->path))
            continue;
        group_gather(&group, call->path);
        for (int i = 0; i < group.name_count; i++)
            add_path(&judged, group.paths[i]);
        judge_group(&group);
    }
    array_free(&judged);
}

const struct topic files_topic = {.probe = probe, .explains = explains, .judge = judge};
