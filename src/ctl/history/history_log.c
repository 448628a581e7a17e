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
#include "ctl/paths.h"

enum { USERS = 64, USER_BYTES = 64 };

struct listing {
    bool json;
    uint64_t left; /* lines */
    uint64_t printed;
    struct moment since; /* older lines end it */
    bool has_older;
};

static bool is_known(const char *field)
{
    return strcmp(field, "-") != 0;
}

/* NULL: this machine does not know it. Each lookup may ask a directory service. */
static const char *user_name(uid_t uid)
{
    static struct {
        bool filled;
        uid_t uid;
        char name[USER_BYTES];
    } users[USERS];
    unsigned slot = uid % USERS;
    if (!users[slot].filled || users[slot].uid != uid) {
        const struct passwd *entry = getpwuid(uid);
        snprintf(users[slot].name, USER_BYTES, "%s", entry ? entry->pw_name : "");
        users[slot].filled = true;
        users[slot].uid = uid;
    }
    return users[slot].name[0] ? users[slot].name : NULL;
}

static const char *user_of(const struct history_line *line)
{
    return is_known(line->user) ? user_name((uid_t)strtoul(line->user, NULL, 10)) : NULL;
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
    printf(" %-8s %-8s %-10s %7s ", line->node, user ? paths_shown(user) : line->user, line->kind,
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
    json_add_string("kind", line->kind);
    json_add_number_if("size", is_known(line->size), strtoull(line->size, NULL, 10));
    json_add_number("count", line->count);
    json_add_bool("directory", !is_gap(line) && line->path[strlen(line->path) - 1] == '/');
    add_path("path", is_gap(line) ? NULL : line->path);
    add_path("other", line->other);
    json_end_object();
}

/* The log's times are truncated to milliseconds. */
static bool is_older(const struct history_line *line, struct moment since)
{
    struct moment time;
    if (since.is_index)
        return line->index < since.number;
    return !moment_parse(line->time, INT64_MAX, &time) && time.number < since.number;
}

static bool print_line(void *ctx, struct history_line *line)
{
    struct listing *listing = ctx;
    listing->has_older = is_older(line, listing->since);
    if (listing->has_older)
        return false;
    if (listing->json && listing->printed == 0)
        json_begin_array(NULL);
    if (listing->json)
        print_json(line);
    else
        print_text(line);
    listing->printed++;
    return --listing->left > 0 && !ferror(stdout);
}

static bool parse_count(const char *text, uint64_t *count)
{
    text += strspn(text, " \t");
    size_t digits = strspn(text, "0123456789");
    *count = strtoull(text, NULL, 10);
    return *count > 0 && digits && !text[digits + strspn(text + digits, " \t\r\n")];
}

int ctl_log(const struct ctl *ctl)
{
    struct history_path h;
    struct listing listing = {.json = ctl->json, .left = UINT64_MAX, .since.is_index = true};
    if (ctl->lines && !parse_count(ctl->lines, &listing.left))
        return ctl_fail(CTL_USAGE, "-n %s: give a number of lines, such as 20", ctl->lines);
    const char *wrong =
        ctl->since ? moment_parse_start(ctl->since, clock_real_ns(), &listing.since) : NULL;
    if (wrong)
        return ctl_fail(CTL_USAGE, "--since %s: %s", ctl->since, wrong);
    int status = history_open(&h, ctl, ctl->args[0]);
    if (status == CTL_DONE)
        status = history_read_log(&h, listing.left, print_line, &listing);
    if (status == CTL_DONE && ctl->json) {
        if (listing.printed == 0)
            json_begin_array(NULL);
        json_end_array();
    } else if (status == CTL_DONE && listing.printed == 0 && !listing.has_older) {
        history_report_unrecorded(&h, CTL_DONE);
    }
    history_close(&h);
    return status;
}
