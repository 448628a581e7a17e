/* SPDX-License-Identifier: MIT */
/* ls.c - ls: the names in a directory, now, at an earlier moment, or in a backup. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "access/json.h"
#include "access/txn_client.h"
#include "ctl/history/owners.h"
#include "ctl/history/view.h"
#include "ctl/paths.h"

enum { TIME_BYTES = 32 };

static void print_mode(uint32_t mode)
{
    char text[] = "?rwxrwxrwx";
    text[0] = "?pc?d?b?-?l?s???"[(mode & S_IFMT) >> 12];
    for (int bit = 0; bit < 9; bit++)
        if (!(mode & (S_IRUSR >> bit)))
            text[1 + bit] = '-';
    for (int who = 0; who < 3; who++) {
        char *execute = &text[3 + 3 * who];
        if (mode & (S_ISUID >> who))
            *execute = (*execute == 'x' ? "sst" : "SST")[who];
    }
    fputs(text, stdout);
}

static void print_owner(const char *name, uint32_t id)
{
    if (name)
        printf(" %-8s", paths_shown(name));
    else
        printf(" %-8" PRIu32, id);
}

/* Only a backup has modification times; otherwise it is nullptr. */
static const char *format_time(const struct view *view, const struct deploy_entry *version,
                               char text[TIME_BYTES])
{
    const bool is_utc = view->ctl->json;
    const time_t seconds = version->mtime_ns / 1000000000;
    struct tm tm;
    if (!view->backup || !(is_utc ? gmtime_r : localtime_r)(&seconds, &tm))
        return nullptr;
    strftime(text, TIME_BYTES, is_utc ? "%FT%TZ" : "%FT%T", &tm);
    return text;
}

/* NULL: it is no symbolic link, or the history lacks its target. */
static const char *target_of(const struct past_entry *entry)
{
    return entry->kind == PAST_PRESENT && S_ISLNK(entry->version.mode) ? entry->version.data
                                                                       : nullptr;
}

static void print_text(const struct view *view, const struct past_entry *entry, const char *name)
{
    const struct deploy_entry *v = &entry->version;
    char text[TIME_BYTES];
    const char *time = format_time(view, v, text);
    if (view->ctl->long_format) {
        print_mode(v->mode);
        print_owner(owners_user(v->uid), v->uid);
        print_owner(owners_group(v->gid), v->gid);
        printf(" %9" PRIu64 " %s ", v->bytes, time ? time : "-");
    }
    printf("%s%s", paths_shown(name), S_ISDIR(v->mode) ? "/" : "");
    if (view->ctl->long_format && target_of(entry))
        printf(" -> %s", paths_shown(target_of(entry)));
    putchar('\n');
}

static void print_json(const struct view *view, const struct past_entry *entry)
{
    const struct deploy_entry *v = &entry->version;
    char text[TIME_BYTES];
    json_begin_object(nullptr);
    json_add_bytes("key", entry->path + 1, strlen(entry->path + 1));
    json_add_string("type", txn_type_name(v->mode));
    snprintf(text, sizeof(text), "%04o", v->mode & 07777);
    json_add_string("mode", text);
    json_add_number("uid", v->uid);
    json_add_number("gid", v->gid);
    json_add_number("size", v->bytes);
    json_add_string("mtime", format_time(view, v, text));
    if (S_ISLNK(v->mode))
        json_add_bytes("target", target_of(entry), v->bytes);
    json_end_object();
}

static int print_entries(struct view *view)
{
    const struct ctl *ctl = view->ctl;
    const struct past_entry *top = view->entries;
    const bool is_directory = S_ISDIR(top->version.mode);
    const size_t hidden_bytes = (is_directory ? strlen(top->path) : 0) + 1;
    int status = CTL_DONE;
    for (struct past_entry *e = view->entries + is_directory; e < top + view->count; e++) {
        if (S_ISLNK(e->version.mode) && (ctl->long_format || ctl->json) &&
            view_load(view, e) != CTL_DONE)
            return CTL_FAILED;
        if (e->kind == PAST_MISSING)
            status = view_report_missing(view, e);
        if (e->version.mode && ctl->json)
            print_json(view, e);
        else if (e->version.mode)
            print_text(view, e, e->path + hidden_bytes);
    }
    return status;
}

static int list(struct view *view)
{
    const struct ctl *ctl = view->ctl;
    if (view->entries->kind == PAST_MISSING)
        return view_report_missing(view, view->entries);
    if (view->entries->kind == PAST_ABSENT)
        return ctl_fail(CTL_FAILED, "ls %s: no such key%s", paths_shown(view->entries->path),
                        ctl->backup ? " in the backup"
                        : ctl->at   ? " at that moment"
                                    : "");
    if (!ctl->json)
        return print_entries(view);
    json_begin_object(nullptr);
    json_add_number_if("index", view->has_index, view->index);
    json_begin_array("keys");
    const int status = print_entries(view);
    json_end_array();
    json_end_object();
    return status;
}

int ctl_ls(const struct ctl *ctl)
{
    char path[CTL_PATH_BYTES];
    struct view view = VIEW_CLOSED;
    int status = view_resolve(ctl, ctl->args[0] ? ctl->args[0] : "/", path);
    if (status == CTL_DONE)
        status = view_open(&view, ctl, ctl->at, ctl->backup, path);
    if (status == CTL_DONE)
        status = view_select(
            &view,
            &(struct view_query){.path = path, .depth = ctl->recursive ? VIEW_TREE : VIEW_NAMES});
    if (status == CTL_DONE)
        status = list(&view);
    view_close(&view);
    return status;
}
