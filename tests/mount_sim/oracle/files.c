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
#include "cluster/restarts.h"
#include "machine/random.h"
#include "oracle/calm.h"
#include "oracle/delays.h"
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
    return (!name || name->kind == INITIAL_FILE || path_is_changing_directory(path)) &&
           !topics_own(path);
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
        const bool changes = call_may_change(call) && call->kind != CALL_LOCK;
        for (int i = 0; changes && call_path(call, i); i++)
            add_path(&paths, call_path(call, i));
    }
    struct actor *reader = actor_spawn("reader", (int)random_below("reader", 0, NODES));
    for (size_t i = 0; i < array_count(const char *, &paths); i++) {
        const char *path = array_items(const char *, &paths)[i];
        const int64_t result =
            interpreter_do(reader, "%s %s", path_is_changing_directory(path) ? "stat" : "cat",
                           words_quote(path, strlen(path)));
        if (result < 0 && result != -ENOENT)
            fail("at rest, reading %s gives %s", path, result_text(result));
    }
    actor_exit(reader, true);
    array_free(&paths);
}

/* ---- Errors ---- */

/* Between that moment and the call's end. */
static bool may_be_removed(const struct call *call, struct moment since)
{
    list_for_each_entry (const struct call, removal, &history.calls, link)
        if (removal != call && call_may_remove(removal) &&
            (removal->result < 0 || removal->end.order > since.order) &&
            removal->begin.order < call->end.order &&
            paths_are_connected(call->path, removal->path))
            return true;
    return false;
}

static bool is_by_path(const struct call *call)
{
    return !call->file && call->kind != CALL_OTHER_READ && call->kind != CALL_OTHER_CHANGE;
}

/* It continues a version, across its thread's transaction and a snapshot. */
static bool follows_skipped_transaction(const struct call *read)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->transaction && call->thread == read->thread && call->result >= 0 &&
            call_may_change(call) && call->begin.order > read->file->open->end.order &&
            call->end.order < read->begin.order &&
            delays_include_snapshot(call->node, call->begin.us, call->end.us))
            return true;
    return false;
}

/* What the descriptor has done before the call, and what else may have reached its file. */
struct past {
    bool has_emptied;
    bool has_written;
    bool has_rival; /* or a write of its own is in doubt */
};

static struct past past_of(const struct call *call)
{
    const struct call *open = call->file->open;
    struct past past = {.has_emptied = open->flags & (O_TRUNC | O_EXCL)};
    list_for_each_entry (const struct call, other, &history.calls, link) {
        if (other == call || other->begin.order > call->end.order || !call_may_change(other) ||
            !other->path || !paths_are_connected(open->path, other->path))
            continue;
        if (other->file != call->file) {
            past.has_rival |= other->file || other->result < 0 ||
                              other->end.order > open->begin.order ||
                              schedule_is_buffered(history.schedule, open->path);
        } else if (other->kind == CALL_WRITE) {
            past.has_written |= other->result > 0;
            past.has_rival |= other->result == -ETIMEDOUT || other->result == -EINTR;
        } else if (other->kind == CALL_TRUNCATE) {
            past.has_emptied |= other->length == 0;
        }
    }
    return past;
}

/* A planned stop has come between the descriptor's last successful write and this one. */
static bool resumes_after_stop(const struct call *write)
{
    uint64_t last_us = 0;
    list_for_each_entry (const struct call, other, &history.calls, link)
        if (other->file == write->file && other->kind == CALL_WRITE && other->result > 0 &&
            other->end.order < write->begin.order)
            last_us = other->begin.us;
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == write->node && gap->cause == GAP_PLANNED_STOP && gap->gone_us >= last_us &&
            gap->gone_us <= write->end.us &&
            delays_include_snapshot(write->node, gap->gone_us, write->end.us))
            return true;
    return false;
}

static bool may_meet_parts(const struct call *call)
{
    const struct call *open = call->file->open;
    const bool is_range = call->kind == CALL_WRITE && call->offset > 0;
    list_for_each_entry (const struct call, other, &history.calls, link)
        if ((other->kind == CALL_WRITE || other->kind == CALL_TRUNCATE ||
             other->kind == CALL_ALLOCATE || (is_range && other->transaction)) &&
            other->file != call->file && other->begin.order < call->end.order &&
            (other->result < 0 || other->end.order > open->begin.order) &&
            paths_are_connected(open->path, other->path))
            return true;
    return false;
}

/* Its node cannot tell whether it has to empty the file. */
static bool has_lost_track(const struct call *call)
{
    const struct call *open = call->file->open;
    const struct past past = past_of(call);
    if (!call_may_change(call) || !past.has_emptied || !past.has_rival)
        return false;
    if (past.has_written)
        return call->kind == CALL_WRITE && !(open->flags & O_APPEND) && resumes_after_stop(call) &&
               excused("paused-write-is-blind");
    if (call->kind == CALL_WRITE && calm_has_old_rules(call->file) &&
        (delays_include_snapshot(call->node, open->begin.us, call->end.us) ||
         restarts_crashed_between(call->node, open->begin.us, call->end.us)))
        return true;
    if (!(open->flags & O_TRUNC))
        return false;
    if (delays_include_snapshot(call->node, open->begin.us, call->end.us))
        return excused("truncation-hidden");
    return may_meet_parts(call) && excused("truncation-meets-parts");
}

static bool explains_stale(const struct call *call)
{
    if (call->kind == CALL_READ && call->offset > 0 && follows_skipped_transaction(call))
        return excused("version-in-doubt");
    if (is_by_path(call))
        return may_be_removed(call, call->begin) && excused("path-changed");
    if (call->file && has_lost_track(call))
        return true;
    if (!call->file || !call->file->was_created)
        return false;
    const uint64_t from_us = call->file->open->begin.us;
    if (delays_include_snapshot(call->node, from_us, call->end.us) &&
        may_be_removed(call, call->file->open->begin))
        return excused("removed-in-snapshot");
    return false;
}

static bool may_be_made_and_removed(const struct call *call)
{
    const bool makes = call->kind == CALL_MKDIR || call->kind == CALL_LINK ||
                       (call->kind == CALL_OPEN && (call->flags & O_CREAT));
    return makes && delays_include_snapshot(call->node, call->begin.us, call->end.us) &&
           may_be_removed(call, call->begin);
}

/* Linux checks the mode at each use of an extended attribute, also through a descriptor. */
static bool may_follow_chmod(const struct call *call)
{
    list_for_each_entry (const struct call, other, &history.calls, link)
        if (other->kind == CALL_SET_ATTRIBUTE && !other->attribute && (other->mode & 06) != 06 &&
            other->begin.order < call->end.order && paths_are_connected(call->path, other->path))
            return true;
    return false;
}

/* The search judges the errors that say something about names or attributes. */
static bool explains(const struct call *call)
{
    if (!is_judged(call->path))
        return false;
    switch (-call->result) {
    case ENOENT:
    case EEXIST:
    case ENOTEMPTY:
    case ECANCELED:
        return is_by_path(call);
    case EACCES:
        return call->user &&
               (call->kind == CALL_OPEN || (call->attribute && may_follow_chmod(call)));
    case ETIMEDOUT:
        return may_be_made_and_removed(call) && excused("made-and-removed");
    case ESTALE:
        return explains_stale(call);
    case EINVAL:
        return strcmp(call->name, "copy") == 0 &&
               restarts_crashed_between(call->node, 0, call->end.us) && excused("copy-refused");
    case ENODATA:
        return call->attribute != NULL;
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
    if (is_possible(group, RULE_PERMITTED))
        fail("%s: an open has got what the mode refuses", path);
    if (is_possible(group, RULE_TOPIC_ABSENT))
        fail("%s: a change that must be absent has taken effect", path);
    if (is_possible(group, RULE_TOPIC_ORDER))
        fail("%s: a change has taken effect too late", path);
    if (is_possible(group, RULE_NOT_EMPTY))
        fail("%s: a deferred open has shown an empty value", path);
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

static void judge_path(struct array *judged, const char *path)
{
    static struct name_group group;
    if (!is_judged(path) || has_path(judged, path))
        return;
    group_gather(&group, path);
    for (int i = 0; i < group.name_count; i++)
        add_path(judged, group.paths[i]);
    judge_group(&group);
}

/* An initial name may be seen only by listings. */
static void judge(void)
{
    struct array judged = {0};
    list_for_each_entry (const struct call, call, &history.calls, link)
        judge_path(&judged, call->path);
    list_for_each_entry (const struct initial_name, name, &history.schedule->names, link)
        judge_path(&judged, name->path);
    array_free(&judged);
}

const struct topic files_topic = {.probe = probe, .explains = explains, .judge = judge};
