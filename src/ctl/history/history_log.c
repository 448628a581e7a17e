/* SPDX-License-Identifier: MIT */
/* history_log.c - log: lists the changes of a path. */
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "access/json.h"
#include "base/clock.h"
#include "base/escape.h"
#include "ctl/history/history.h"
#include "ctl/history/moment.h"
#include "ctl/history/owners.h"
#include "ctl/paths.h"
#include "ctl/status_file.h"

enum { USER_COLUMNS = 8, MS_NS = 1000000 };

struct listing {
    const struct ctl *ctl;
    uint64_t most; /* lines */
    uint64_t printed;
    struct moment since; /* older lines end it */
    struct moment until;
    struct array node; /* of --node, escaped as in the log */
    bool is_recorded;

    /* One that ends after `until`, or without a kind. Only the next line tells when it began. */
    struct history_line gap;
    char gap_time[32];
};

static bool is_known(const char *field)
{
    return strcmp(field, "-") != 0;
}

static const char *user_of(const struct history_line *line)
{
    return is_known(line->user) ? owners_user((uid_t)strtoul(line->user, NULL, 10)) : NULL;
}

static bool is_gap(const struct history_line *line)
{
    return strcmp(line->kind, "gap") == 0;
}

/* In the local zone, and as one word that --to accepts. */
static void print_time(const char *utc)
{
    char text[32] = "-";
    struct tm tm = {0};
    const char *fraction = strptime(utc, "%Y-%m-%dT%H:%M:%S", &tm);
    time_t seconds = timegm(&tm);
    if (fraction && localtime_r(&seconds, &tm))
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &tm);
    printf("%s%.4s", text, fraction ? fraction : "");
}

/* The log's own escaping leaves control characters beyond ASCII as they are. */
static const char *shown(char *field)
{
    escape_decode_string(field);
    return paths_shown(field);
}

static void print_remark(struct history_line *line)
{
    uint64_t first = line->index - line->count + 1;
    if (is_gap(line) && first == 1)
        printf("(the history starts here)");
    else if (is_gap(line))
        printf("(nothing is known of indexes %" PRIu64 " to %" PRIu64 ")", first, line->index);
    else if (line->other)
        printf(" (%s %s)",
               strcmp(line->kind, "moved_from") == 0 ? "to"
               : strcmp(line->kind, "moved_to") == 0 ? "from"
                                                     : "with",
               shown(line->other));
    else if (line->count > 1)
        printf(" (%" PRIu64 " changes)", line->count);
}

static void print_text(struct history_line *line)
{
    const char *user = user_of(line);
    printf("%-8" PRIu64 " ", line->index);
    print_time(line->time);
    printf(" %-8s ", line->node);
    int width = printf("%s", user ? paths_shown(user) : line->user);
    if (line->label)
        width += printf(":%s", line->label);
    printf("%*s %-10s %7s ", width < USER_COLUMNS ? USER_COLUMNS - width : 0, "", line->kind,
           line->size);
    if (!is_gap(line))
        fputs(shown(line->path), stdout);
    print_remark(line);
    putchar('\n');
}

static void add_path(const char *name, char *field)
{
    const char *path = field ? history_decode_path(field) : NULL;
    if (path && !path[0])
        path = "/";
    json_add_bytes(name, path, path ? strlen(path) : 0);
}

static void print_json(struct history_line *line)
{
    json_begin_object(NULL);
    json_add_number("index", line->index);
    json_add_string("time", line->time);
    escape_decode_string(line->node);
    json_add_string("node", is_known(line->node) ? line->node : NULL);
    json_add_string("user", user_of(line));
    json_add_number_if("uid", is_known(line->user), strtoull(line->user, NULL, 10));
    json_add_string("label", line->label);
    json_add_string("kind", line->kind);
    json_add_number_if("size", is_known(line->size), strtoull(line->size, NULL, 10));
    json_add_number("count", line->count);
    json_add_bool("directory", !is_gap(line) && line->path[strlen(line->path) - 1] == '/');
    add_path("path", is_gap(line) ? NULL : line->path);
    add_path("other", line->other);
    json_end_object();
}

static void print_line(struct listing *listing, struct history_line *line)
{
    if (listing->ctl->json && listing->printed == 0)
        json_begin_array(NULL);
    if (listing->ctl->json)
        print_json(line);
    else
        print_text(line);
    listing->printed++;
}

/* ---- Filters ---- */

static bool is_older(const struct history_line *line, struct moment since)
{
    return (since.is_index ? line->index : history_line_time_ns(line)) < since.number;
}

static bool is_newer(const struct history_line *line, struct moment until)
{
    return (until.is_index ? line->index : history_line_time_ns(line) / MS_NS * MS_NS) >
           until.number;
}

/* A user without a label matches with any label. */
static bool is_by_user(const struct history_line *line, const char *wanted)
{
    const char *label = strchrnul(wanted, ':'), *name = user_of(line);
    const size_t bytes = (size_t)(label - wanted);
    const bool has_name = name && strlen(name) == bytes && strncmp(name, wanted, bytes) == 0;
    const bool has_uid = strlen(line->user) == bytes && strncmp(line->user, wanted, bytes) == 0;
    return (has_name || has_uid) &&
           (!*label || (line->label && strcmp(label + 1, line->label) == 0));
}

/* What the history lacks may have been by anybody, and at any time before the line's own. */
static bool is_wanted(const struct listing *listing, const struct history_line *line)
{
    const struct ctl *ctl = listing->ctl;
    return history_line_is_lack(line) ||
           (!is_newer(line, listing->until) && (!ctl->user || is_by_user(line, ctl->user)) &&
            (!ctl->node || strcmp(line->node, listing->node.data) == 0));
}

static bool has_room(const struct listing *listing)
{
    return listing->printed < listing->most && !ferror(stdout);
}

static void hold_gap(struct listing *listing, const struct history_line *line)
{
    static char none[] = "-", kind[] = "gap", root[] = "/";
    snprintf(listing->gap_time, sizeof(listing->gap_time), "%s", line->time);
    listing->gap = (struct history_line){.index = line->index,
                                         .count = line->count,
                                         .time = listing->gap_time,
                                         .node = none,
                                         .user = none,
                                         .kind = kind,
                                         .size = none,
                                         .path = root};
}

static void release_gap(struct listing *listing, bool may_reach_back)
{
    const struct history_line *gap = &listing->gap;
    if (gap->kind && (listing->until.is_index ? gap->index - gap->count < listing->until.number
                                              : may_reach_back))
        print_line(listing, &listing->gap);
    listing->gap.kind = nullptr;
}

static bool take_line(void *ctx, struct history_line *line)
{
    struct listing *listing = ctx;
    const bool is_late = is_newer(line, listing->until);
    listing->is_recorded = true;
    release_gap(listing, !is_late);
    if (!has_room(listing) || is_older(line, listing->since))
        return false;
    if (is_late && is_gap(line))
        hold_gap(listing, line);
    else if (is_wanted(listing, line))
        print_line(listing, line);
    return has_room(listing);
}

/* ---- The command ---- */

static bool parse_count(const char *text, uint64_t *count)
{
    text += strspn(text, " \t");
    size_t digits = strspn(text, "0123456789");
    *count = strtoull(text, NULL, 10);
    return *count > 0 && digits && !text[digits + strspn(text + digits, " \t\r\n")];
}

/* A mistyped name must not look like a user who has changed nothing. */
static int check_user(const char *wanted)
{
    char name[OWNERS_NAME_BYTES];
    snprintf(name, sizeof(name), "%.*s", (int)strcspn(wanted, ":"), wanted);
    if (!is_known(name) || (name[0] && !name[strspn(name, "0123456789")]) || getpwnam(name))
        return CTL_DONE;
    return ctl_fail(CTL_USAGE, "--user %s: this machine has no such user; give a name or a number",
                    wanted);
}

static int read_options(const struct ctl *ctl, struct listing *listing)
{
    const uint64_t now_ns = clock_real_ns();
    const char *wrong;
    if (ctl->lines && !parse_count(ctl->lines, &listing->most))
        return ctl_fail(CTL_USAGE, "-n %s: give a number of lines, such as 20", ctl->lines);
    if (ctl->since && (wrong = moment_parse_start(ctl->since, now_ns, &listing->since)))
        return ctl_fail(CTL_USAGE, "--since %s: %s", ctl->since, wrong);
    if (ctl->until && (wrong = moment_parse(ctl->until, now_ns, &listing->until)))
        return ctl_fail(CTL_USAGE, "--until %s: %s", ctl->until, wrong);
    if (listing->since.is_index == listing->until.is_index &&
        listing->since.number > listing->until.number)
        return ctl_fail(CTL_USAGE, "log: --since %s is later than --until %s; swap them",
                        ctl->since, ctl->until);
    if (ctl->node) {
        escape_append(&listing->node, ctl->node, strlen(ctl->node));
        array_append(&listing->node, "", 1);
    }
    return ctl->user ? check_user(ctl->user) : CTL_DONE;
}

/* The next index is no mistake: a script that polls asks for it. */
static int check_since(const struct ctl *ctl, uint64_t index)
{
    static struct facts facts;
    const int error = status_file_load(ctl, ".status", &facts);
    if (error)
        return ctl_refused(".status", "log", error);
    const uint64_t applied = strtoull(facts_get(&facts, "applied_index"), nullptr, 10);
    if (index <= applied + 1)
        return CTL_DONE;
    return ctl_fail(CTL_FAILED,
                    "log: the log has not reached index %" PRIu64 ", but only %" PRIu64
                    ". A duration needs a unit, as in 90s",
                    index, applied);
}

int ctl_log(const struct ctl *ctl)
{
    struct history_path h = {.fd = -1};
    struct listing listing = {.ctl = ctl,
                              .most = UINT64_MAX,
                              .since = {.is_index = true},
                              .until = {.is_index = true, .number = UINT64_MAX}};
    int status = read_options(ctl, &listing);
    if (status == CTL_DONE)
        status = history_open(&h, ctl, ctl->args[0]);
    if (status == CTL_DONE)
        status = history_read_log(&h, listing.most, take_line, &listing);
    if (status == CTL_DONE)
        release_gap(&listing, true);
    if (status == CTL_DONE && listing.printed == 0 && ctl->since && listing.since.is_index)
        status = check_since(ctl, listing.since.number);
    if (status == CTL_DONE && ctl->json) {
        if (listing.printed == 0)
            json_begin_array(NULL);
        json_end_array();
    } else if (status == CTL_DONE && !listing.is_recorded) {
        history_report_unrecorded(&h, CTL_DONE);
    }
    array_free(&listing.node);
    history_close(&h);
    return status;
}
