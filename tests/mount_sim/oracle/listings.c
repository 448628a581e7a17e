/* SPDX-License-Identifier: MIT */
/*
 * listings.c - a listing has no name twice, and none that was never made.
 *
 * Whether each name existed is judged with the other calls on it (name_actions.c).
 */
#include "oracle/listings.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cluster/restarts.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

int listing_count(const struct call *listing, const char *name)
{
    const size_t bytes = strlen(name);
    int count = 0;
    for (size_t at = 0; at + bytes + 1 < listing->data_bytes; at++)
        count += listing->data[at] == '/' && memcmp(listing->data + at + 1, name, bytes) == 0 &&
                 listing->data[at + bytes + 1] == '/';
    return count;
}

static bool is_known(const char *path)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_may_change(call) && call_names(call, path))
            return true;
    return schedule_name(history.schedule, path) != NULL;
}

/* After a crash it may go on to a name that was removed and made again. */
static void judge_name(const struct call *listing, const char *name)
{
    struct array path = {0};
    text_append(&path, "%s%s%s", listing->path, *listing->path ? "/" : "", name);
    if (!is_known(path.data))
        fail("%s has %s, which no program has made", call_text(listing), name);
    if (listing_count(listing, name) > 1 &&
        !restarts_crashed_between(listing->node, listing->begin.us, listing->end.us))
        fail("%s has %s twice", call_text(listing), name);
    array_free(&path);
}

static void judge(void)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->kind != CALL_LIST || call->result < 0)
            continue;
        char *names = strndup(call->data, call->data_bytes);
        char *rest = names;
        for (const char *name; (name = strtok_r(rest, "/", &rest));)
            judge_name(call, name);
        free(names);
    }
}

const struct topic listings_topic = {.judge = judge};
