/* SPDX-License-Identifier: MIT */
/* ephemeral_files.c - an ephemeral file lasts exactly until its node's lock lease lapses or ends.
 */
#include <errno.h>
#include <string.h>

#include "oracle/lock_lapses.h"
#include "oracle/topics.h"
#include "schedule/interpreter.h"
#include "schedule/outcome.h"

static bool makes_ephemeral(const struct call *call)
{
    return strcmp(call->name, "make-ephemeral") == 0;
}

static bool owns(const char *path)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (makes_ephemeral(call) && strcmp(call->path, path) == 0)
            return true;
    return false;
}

static void probe(void)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (!makes_ephemeral(call))
            continue;
        struct actor *finder = actor_spawn("finder", 0);
        interpreter_do(finder, "stat %s", call->path);
        actor_exit(finder, true);
    }
}

static bool explains(const struct call *call)
{
    return call->result == -ENOENT && call->kind == CALL_STAT && owns(call->path);
}

static void judge_stat(const struct call *made, const struct call *stat)
{
    bool may_have_ended = false, has_ended = false;
    lapses_for_each (lapse) {
        if (lapse->node != made->node)
            continue;
        may_have_ended |= lapse->known_us >= made->begin.us && lapse->lapsed_us <= stat->end.us;
        has_ended |= made->result == 0 && lapse->kind != LAPSE_UNCLEAR &&
                     lapse->lapsed_us > made->end.us && stat->begin.order > history.rested.order;
    }
    if (stat->result == -ENOENT && !may_have_ended)
        fail("an ephemeral file has ended before its lease: %s", call_text(stat));
    if (stat->result >= 0 && has_ended)
        fail("an ephemeral file has outlasted its lease: %s", call_text(stat));
}

static void judge(void)
{
    list_for_each_entry (const struct call, made, &history.calls, link) {
        if (!makes_ephemeral(made))
            continue;
        list_for_each_entry (const struct call, stat, &history.calls, link)
            if (stat->kind == CALL_STAT && strcmp(stat->path, made->path) == 0)
                judge_stat(made, stat);
    }
}

const struct topic ephemeral_files_topic = {
    .probe = probe, .explains = explains, .owns = owns, .judge = judge};
