/* SPDX-License-Identifier: MIT */
#include "ctl/keys/results.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "access/json.h"
#include "ctl/paths.h"

bool results_print_value(const struct txn_result *r, bool are_several)
{
    if (r->data && are_several)
        ctl_print_value(r->data, r->bytes);
    else if (r->data) /* like cat */
        fwrite(r->data, 1, r->bytes, stdout);
    else
        ctl_fail(CTL_FAILED, "get %s: no such key", r->path);
    bool ends_line = r->data && r->bytes && r->data[r->bytes - 1] == '\n';
    if (!ends_line && (are_several || isatty(STDOUT_FILENO)))
        putchar('\n');
    return r->data != nullptr;
}

bool results_print_values(struct txn_reply *reply, bool are_several)
{
    bool all = true;
    for (struct txn_result r; txn_next(reply, &r);)
        all &= results_print_value(&r, are_several);
    return all;
}

void results_print_files(const struct txn_result *files, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        puts(paths_shown(files[i].path));
        results_print_value(&files[i], true);
    }
}

void results_print_lines(struct txn_reply *reply)
{
    struct array shown = {0};
    for (char *rest = reply->text.data; rest && *rest;)
        puts(ctl_printable(&shown, strsep(&rest, "\n")));
    array_free(&shown);
}

/* ---- JSON ---- */

static bool next_is(const struct txn_result *next, enum txn_result_kind kind, const char *path)
{
    return next->path && next->kind == kind && strcmp(next->path, path) == 0;
}

/* next->path is NULL at the end. */
static void advance(struct txn_reply *reply, struct txn_result *next)
{
    if (!txn_next(reply, next))
        next->path = NULL;
}

/* Takes the lines that belong to it. A tag is a string: JSON's readers round such numbers. */
static void add_entry(struct txn_reply *reply, const struct txn_result *entry,
                      struct txn_result *next)
{
    char text[32];
    json_add_string("type", txn_type_name(entry->mode));
    snprintf(text, sizeof(text), "%04o", entry->mode & 07777);
    json_add_string("mode", text);
    json_add_number("uid", entry->uid);
    json_add_number("gid", entry->gid);
    json_add_number("links", entry->links);
    json_add_number("size", entry->size);
    snprintf(text, sizeof(text), "%" PRIu64, entry->tag);
    json_add_string("tag", text);
    if (next_is(next, TXN_VALUE, entry->path) || next_is(next, TXN_TARGET, entry->path)) {
        json_add_bytes(next->kind == TXN_VALUE ? "value" : "target", next->data, next->bytes);
        advance(reply, next);
    }
    if (next_is(next, TXN_XATTR, entry->path)) {
        json_begin_array("xattrs");
        for (; next_is(next, TXN_XATTR, entry->path); advance(reply, next)) {
            json_begin_object(NULL);
            json_add_bytes("name", next->name, strlen(next->name));
            json_add_bytes("value", next->data, next->bytes);
            json_end_object();
        }
        json_end_array();
    }
    if (next_is(next, TXN_DENIED, entry->path)) {
        json_add_bool("denied", true);
        advance(reply, next);
    }
}

void results_print_json(struct txn_reply *reply, uint64_t revision)
{
    struct txn_result next;
    json_begin_object(NULL);
    json_add_number("index", reply->index);
    if (revision)
        json_add_number("revision", revision);
    json_begin_array("keys");
    for (advance(reply, &next); next.path;) {
        const struct txn_result r = next;
        advance(reply, &next);
        json_begin_object(NULL);
        json_add_bytes("key", r.path, strlen(r.path));
        json_add_number_if("revision", r.revision != 0, r.revision);
        if (r.kind == TXN_ENTRY)
            add_entry(reply, &r, &next);
        else
            json_add_bytes("value", r.data, r.bytes);
        json_end_object();
    }
    json_end_array();
    json_end_object();
}

void results_print_files_json(const uint64_t *index, const struct txn_result *files, size_t count)
{
    json_begin_object(NULL);
    json_add_number_if("index", index != nullptr, index ? *index : 0);
    json_begin_array("keys");
    for (size_t i = 0; i < count; i++) {
        json_begin_object(NULL);
        json_add_bytes("key", files[i].path, strlen(files[i].path));
        json_add_number_if("revision", files[i].revision != 0, files[i].revision);
        json_add_bytes("value", files[i].data, files[i].bytes);
        json_end_object();
    }
    json_end_array();
    json_end_object();
}
