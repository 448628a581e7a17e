/* SPDX-License-Identifier: MIT */
/*
 * replay.c - watch --since: the log's lines as events, for what the event stream no longer has.
 *
 * If the history lacks anything, nothing is printed: a reader would resume after the last line,
 * and so pass over the hole.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/text.h"
#include "ctl/history/history.h"
#include "ctl/history/moment.h"
#include "ctl/history/step.h"
#include "ctl/keys/watch.h"
#include "ctl/paths.h"
#include "ctl/status_file.h"

struct replayed {
    struct event event;
    size_t order; /* newest first */
};

struct replay {
    struct history_path history;
    uint64_t after;
    uint64_t through;
    const char *keys[ROUTE_MOST_LINKS + 2];
    size_t key; /* whose log is being read */
    struct array events;
    struct past store; /* owns their strings */
    int status;
};

static int report_lack(const struct replay *r, struct history_line *line)
{
    static const char advice[] = "; try another member, or list the files and watch from there";
    if (strcmp(line->kind, "gap") == 0)
        return past_report_gap(
            &r->history,
            &(struct past){.gap_first = line->index - line->count + 1, .gap_last = line->index},
            CTL_FAILED, advice);
    const bool is_erased = strcmp(line->kind, "forget") == 0;
    return ctl_fail(CTL_FAILED, "watch: the changes of %s up to index %" PRIu64 " were %s%s",
                    paths_shown(history_decode_path(line->path)), line->index,
                    is_erased ? "erased by forget" : "evicted from this node's history",
                    is_erased ? "; list the files and watch from there" : advice);
}

struct survivor_search {
    struct history_path erased;
    uint64_t index;
    bool is_found;
};

static bool find_survivor(void *ctx, struct history_line *line)
{
    struct survivor_search *s = ctx;
    s->is_found = line->index < s->index && strcmp(line->kind, "gap") != 0 &&
                  mounts_is_beneath(history_decode_path(line->path), s->erased.path);
    return !s->is_found;
}

/* forget --values keeps the lines before its own, and a whole forget keeps none. */
static int check_lack(const struct replay *r, struct history_line *line)
{
    struct survivor_search s = {.erased = r->history, .index = line->index};
    if (strcmp(line->kind, "forget") != 0)
        return report_lack(r, line);
    if (line->index == r->after + 1)
        return CTL_DONE;
    snprintf(s.erased.path, sizeof(s.erased.path), "%s", line->path);
    history_decode_path(s.erased.path);
    const int status = history_read_log(&s.erased, FIRST_LINES, find_survivor, &s);
    return status != CTL_DONE || s.is_found ? status : report_lack(r, line);
}

/* A rename above two keys is in the log of both. */
static bool is_in_earlier_log(const struct replay *r, const char *key)
{
    for (size_t i = 0; i < r->key; i++)
        if (!*key || mounts_is_beneath(r->keys[i], key) || !*r->keys[i] ||
            mounts_is_beneath(key, r->keys[i]))
            return true;
    return false;
}

static const char *keep(struct replay *r, const char *text)
{
    return past_own(&r->store, memory_strdup(text));
}

/* As the event stream names it. */
static const char *event_kind(const char *kind)
{
    return text_is_listed(kind, "write append", " ") ? "modify"
           : strcmp(kind, "expire") == 0             ? "delete"
           : strcmp(kind, "exchange") == 0           ? "moved_to"
                                                     : kind;
}

static bool add_line(void *ctx, struct history_line *line)
{
    struct replay *r = ctx;
    if (line->index <= r->after)
        return false;
    if (history_line_is_lack(line)) {
        r->status = check_lack(r, line);
        return r->status == CTL_DONE;
    }
    const bool is_directory = line->path[strlen(line->path) - 1] == '/';
    const char *key = history_decode_path(line->path);
    key += *key == '/';
    if (line->index > r->through || is_in_earlier_log(r, key))
        return true;
    const struct replayed replayed = {.event = {.index = line->index,
                                                .path = keep(r, key),
                                                .directory = is_directory,
                                                .kind = keep(r, event_kind(line->kind)),
                                                .node = keep(r, line->node)},
                                      .order = r->events.bytes};
    array_append(&r->events, &replayed, sizeof(replayed));
    return true;
}

static int compare_events(const void *left, const void *right)
{
    const struct replayed *a = left, *b = right;
    const int order = compare_u64(&a->event.index, &b->event.index);
    return order ? order : (a->order < b->order) - (a->order > b->order);
}

/* The history has all that is applied. */
static int read_applied_index(const struct ctl *ctl, uint64_t *index)
{
    static struct facts facts;
    const int error = status_file_load(ctl, ".status", &facts);
    *index = error ? 0 : strtoull(facts_get(&facts, "applied_index"), nullptr, 10);
    return error ? ctl_refused(".status", "watch", error) : CTL_DONE;
}

static int replay(const struct ctl *ctl, const struct route *route, uint64_t *position)
{
    struct replay r = {.after = *position, .history.fd = -1};
    size_t keys = 0;
    if (route->target)
        r.keys[keys++] = route->target;
    for (size_t i = 0; i < route->link_count; i++)
        r.keys[keys++] = route->links[i];
    int status = read_applied_index(ctl, &r.through);
    if (status == CTL_DONE && r.through < r.after)
        status = ctl_fail(CTL_FAILED,
                          "watch: the log has not reached index %" PRIu64 ", but only %" PRIu64
                          ". A duration needs a unit, as in 90s",
                          r.after, r.through);
    if (status == CTL_DONE)
        status = history_open(&r.history, ctl, nullptr);
    for (; status == CTL_DONE && r.key < keys; r.key++) {
        const char *key = r.keys[r.key];
        snprintf(r.history.path, sizeof(r.history.path), "%s%s", *key ? "/" : "", key);
        status = history_read_log(&r.history, FIRST_LINES, add_line, &r);
        status = status == CTL_DONE ? r.status : status;
    }
    struct replayed *events = (void *)r.events.data;
    const size_t count = status == CTL_DONE ? r.events.bytes / sizeof(*events) : 0;
    if (count)
        qsort(events, count, sizeof(*events), compare_events);
    for (size_t i = 0; i < count; i++)
        watch_print_event(&events[i].event, ctl->json);
    *position = r.through;
    array_free(&r.events);
    past_free(&r.store);
    history_close(&r.history);
    return status;
}

static int find_start(const struct ctl *ctl, uint64_t *index)
{
    struct moment since;
    const char *wrong = moment_parse_start(ctl->since, clock_real_ns(), &since);
    if (wrong)
        return ctl_fail(CTL_USAGE, "--since %s: %s", ctl->since, wrong);
    struct history_path h;
    int status = history_open(&h, ctl, nullptr);
    *index = since.number;
    if (status == CTL_DONE && !since.is_index)
        status = history_index_at(&h, excess_of(since.number, 1), index);
    history_close(&h);
    return status;
}

int ctl_watch_since(const struct ctl *ctl)
{
    uint64_t index = 0;
    const int status = find_start(ctl, &index);
    return status == CTL_DONE ? watch_from(ctl, index, replay) : status;
}
