/* SPDX-License-Identifier: MIT */
#include "http/consul/view.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "http/consul/parameters.h"
#include "http/mount.h"

static const char unknown[] = "it is unknown whether the change was applied";

struct view *view_new(bool stale)
{
    struct view *view = memory_zalloc(sizeof(*view));
    if (stale)
        txn_line(&view->script, "stale", NULL);
    return view;
}

void view_free(struct view *view)
{
    if (!view)
        return;
    txn_script_free(&view->script);
    txn_reply_free(&view->reply);
    array_free(&view->items);
    memory_free(view);
}

unsigned view_add(struct view *view, const struct scope *scope, enum view_detail detail)
{
    struct txn_script *script = &view->script;
    assert(view->section_count < LIMIT_OPERATIONS);
    if (view->section_count > 0)
        txn_line(script, "stat", ""); /* the root's entry separates the sections */
    bool descends = scope->kind != SCOPE_KEY || detail == VIEW_OBSTACLES;
    txn_line(script, descends ? "tree" : "stat", scope->path);
    if (detail == VIEW_VALUES)
        txn_words(script, "values");
    if (detail != VIEW_NAMES)
        txn_words(script, "xattrs");
    if (scope->kind == SCOPE_PREFIX && *scope_name_prefix(scope)) {
        txn_words(script, "prefix");
        txn_name(script, scope_name_prefix(scope));
    }
    return view->section_count++;
}

/* ---- Results ---- */

static struct item *add_item(struct view *view, const struct txn_result *result)
{
    struct item *item = array_extend(&view->items, sizeof(*item));
    *item = (struct item){.key = result->path};
    if (result->kind == TXN_ENTRY) {
        item->mode = result->mode;
        item->revision = result->revision;
        item->tag = result->tag;
    }
    if (S_ISREG(item->mode))
        ((char *)item->key)[scope_key_bytes(item->key)] = '\0'; /* it lies in view->reply */
    return item;
}

/* An attribute that is no number counts as absent: anyone who may write the file can set it. */
static void add_detail(struct item *item, const struct txn_result *result)
{
    if (result->kind == TXN_DENIED) {
        item->denied = true;
    } else if (result->kind == TXN_VALUE) {
        item->value = result->data;
        item->bytes = result->bytes;
    } else if (result->kind == TXN_XATTR && strcmp(result->name, XATTR_FLAGS) == 0) {
        parameters_parse_number(result->data, result->bytes, &item->flags);
    } else if (result->kind == TXN_XATTR && strcmp(result->name, XATTR_CREATED) == 0) {
        parameters_parse_number(result->data, result->bytes, &item->created);
    }
}

static int by_key(const void *a, const void *b)
{
    return strcmp(((const struct item *)a)->key, ((const struct item *)b)->key);
}

static void parse(struct view *view)
{
    struct section *section = view->sections;
    struct item *item = NULL;
    for (struct txn_result result; txn_next(&view->reply, &result);) {
        if (result.kind != TXN_ENTRY && result.kind != TXN_ABSENT) {
            if (item)
                add_detail(item, &result);
        } else if (section->count > 0 && (!*result.path || strcmp(result.path, "/") == 0)) {
            section++;
            item = NULL;
        } else {
            item = add_item(view, &result);
            section->count++;
        }
    }
    item = (struct item *)view->items.data;
    for (section = view->sections; section < view->sections + view->section_count; section++) {
        assert(item && section->count > 0);
        section->items = item;
        qsort(item + 1, section->count - 1, sizeof(*item), by_key);
        item += section->count;
    }
}

/* In a section of a prefix, the first item is only where the search began. */
static size_t first_within(const struct scope *scope)
{
    return scope->kind == SCOPE_PREFIX;
}

const struct item *view_next_key(const struct section *section, const struct scope *scope,
                                 size_t *cursor)
{
    size_t end = scope->kind == SCOPE_KEY ? 1 : section->count;
    while (*cursor < end) {
        const struct item *item = &section->items[(*cursor)++];
        if (*cursor > first_within(scope) && S_ISREG(item->mode) && *item->key)
            return item;
    }
    return NULL;
}

static struct reply refuse_link(void)
{
    return reply_line(403, "the key is or leads through a symbolic link, which is not followed");
}

static struct reply deny(const struct item *item)
{
    return reply_line(403, "Permission denied: the user that runs raftfs-http may not read \"%s\"",
                      item->key);
}

struct reply view_check(const struct section *section, const struct scope *scope,
                        enum view_detail detail)
{
    const struct item *item = section->items;
    if (S_ISLNK(item->mode))
        return refuse_link();
    if (scope->kind == SCOPE_KEY && item->mode && !S_ISREG(item->mode) && !S_ISDIR(item->mode))
        return reply_line(403, "\"%s\" is no key, but a FIFO, socket or device", scope->key);
    for (size_t i = 0; scope->kind != SCOPE_KEY && i < section->count; i++)
        if (S_ISDIR(section->items[i].mode) && section->items[i].denied)
            return deny(&section->items[i]);
    if (detail == VIEW_NAMES || detail == VIEW_OBSTACLES)
        return (struct reply){0};
    for (size_t cursor = 0; (item = view_next_key(section, scope, &cursor));) {
        if (item->denied)
            return deny(item);
        if (detail == VIEW_VALUES && !item->value)
            return reply_line(413,
                              "the value of \"%s\" is larger than 1 MiB: read it through a mount",
                              item->key);
    }
    return (struct reply){0};
}

/* ---- Running it ---- */

static struct reply explain(const struct view *view)
{
    const char *why = view->reply.why;
    if (view->reply.applied && view->changes)
        return reply_line(500, "the change was applied, but its results are lost: %s", why);
    switch (-view->error) {
    case EACCES:
        return reply_line(403, "%s; give the user that runs raftfs-http an ACL: see raftfs-http(8)",
                          why);
    case EPERM:
        return reply_line(403, "Permission denied to the user that runs raftfs-http: %s", why);
    case ELOOP:
        return refuse_link();
    case E2BIG:
        return reply_line(
            413,
            view->changes
                ? "too large for one transaction, which takes 1 MiB of values, returns 1 MiB, and "
                  "deletes or lists 10,000 names; nothing was changed. Do it in parts, or use "
                  "rm -r in a mount"
                : "these keys and values exceed 32 MiB: read a longer prefix");
    case ENOSPC:
    case EDQUOT:
        return reply_line(507, "nothing was changed: %s", why);
    case ETIMEDOUT:
        return reply_line(503, "No cluster leader, or no answer in time: %s; see /health",
                          view->changes ? unknown : "nothing was read or changed");
    case EROFS:
        if (view->reply.read_only)
            return reply_line(403, "Permission denied: the mount is read-only");
        return reply_line(503, "No cluster leader: nothing was changed; see /health");
    case EOPNOTSUPP:
        return reply_line(503, "upgrade every member first: %s", why);
    case EINVAL: /* a line that the daemon does not know */
        return reply_line(503, "this API needs raftfs 0.3.0 or later on this node: %s", why);
    case ENOTCONN:
    case ECONNABORTED:
        if (view->changes)
            return reply_line(503, "the mount's daemon has exited: %s", unknown);
        return mount_failure("", -view->error);
    case ENOBUFS:
        return reply_line(429, "too many large requests are in progress: try again");
    default:
        if (view->changes && !view->reply.line)
            return reply_line(500, "the transaction failed (%s): %s", why, unknown);
        return reply_line(500, "the transaction failed: %s", why);
    }
}

static struct reply run(int root, void *argument)
{
    struct view *view = argument;
    view->error = txn_run(root, &view->script, &view->reply);
    if (view->reply.applied && view->section_count == 0)
        view->error = 0; /* no results were wanted */
    if (view->error)
        return explain(view);
    if (view->section_count > 0)
        parse(view);
    return (struct reply){0};
}

static void release(void *view)
{
    view_free(view);
}

struct reply view_run(struct view **view)
{
    bool changes = (*view)->changes;
    void *argument = *view;
    struct reply reply =
        mount_call_with(changes ? MOUNT_WRITES : MOUNT_KEYS, run, &argument, release);
    *view = argument;
    if (argument || !changes)
        return reply;
    struct reply late = reply_line(503, "%.*s; %s", (int)reply.bytes - 1, reply.body, unknown);
    reply_free(&reply);
    return late;
}
