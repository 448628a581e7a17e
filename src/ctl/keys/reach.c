/* SPDX-License-Identifier: MIT */
#include "ctl/keys/reach.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/txn_client.h"
#include "base/memory.h"
#include "base/text.h"
#include "ctl/keys/keys.h"
#include "ctl/keys/route.h"
#include "ctl/paths.h"

static int compare_keys(const void *a, const void *b)
{
    return strcmp(a, b);
}

static bool has(void *const *set, const char *key)
{
    return tfind(key, set, compare_keys);
}

/* Returns the set's copy. */
static const char *add(void **set, const char *key)
{
    char **node = tfind(key, set, compare_keys);
    if (!node)
        node = tsearch(memory_strdup(key), set, compare_keys);
    if (!node)
        abort(); /* out of memory */
    return *node;
}

/* False: it was the root. */
static bool go_up(char *key)
{
    char *slash = strrchr(key, '/');
    bool was_below = *key;
    *(slash ? slash : key) = '\0';
    return was_below;
}

bool reach_contains(const struct reach *reach, const char *key)
{
    char *dir = memory_strdup(key);
    bool found = has(&reach->trees, dir);
    while (!found && go_up(dir))
        found = has(&reach->trees, dir);
    memory_free(dir);
    return found;
}

bool reach_depends_on(const struct reach *reach, const char *key)
{
    return has(&reach->ways, key);
}

static void add_way(struct reach *reach, const char *key)
{
    char *dir = memory_strdup(key);
    for (bool more = true; more && !has(&reach->ways, dir); more = go_up(dir))
        add(&reach->ways, dir);
    memory_free(dir);
}

/* A tree that cannot be listed is reported, and its own changes are still watched. */
static void list(const struct ctl *ctl, const char *key, struct txn_reply *reply)
{
    struct txn_script script = {};
    int root;
    if (keys_open_mount(ctl, &root) != CTL_DONE)
        return;
    txn_line(&script, "stale", nullptr);
    txn_line(&script, "tree", key);
    int error = txn_run(root, &script, reply);
    if (error && !route_is_no_link(error))
        ctl_fail(CTL_DONE, "watch: the symbolic links below %s are not followed: %s",
                 paths_shown(key), reply->why);
    if (error)
        txn_reply_free(reply);
    txn_script_free(&script);
    close(root);
}

/* NULL at the end. */
static const char *next_link(struct txn_reply *listing)
{
    for (struct txn_result r; listing->text.data && txn_next(listing, &r);)
        if (r.kind == TXN_ENTRY && S_ISLNK(r.mode))
            return r.path + (*r.path == '/');
    return nullptr;
}

bool reach_has_links(const struct ctl *ctl, const char *key)
{
    struct txn_reply listing = {};
    list(ctl, key, &listing);
    bool found = next_link(&listing);
    txn_reply_free(&listing);
    return found;
}

/* Returns its target if that is a new tree. A route that stays within the trees adds nothing. */
static const char *add_route(struct reach *reach, const struct ctl *ctl, const struct route *route)
{
    bool is_new = route->target && !reach_contains(reach, route->target), leaves = is_new;
    for (size_t i = 0; i < route->link_count; i++)
        leaves = leaves || !reach_contains(reach, route->links[i]);
    for (size_t i = 0; leaves && i < route->link_count; i++)
        add_way(reach, route->links[i]);
    if (leaves)
        (void)route_check_rights(route, ctl); /* the rest can still be watched */
    if (!is_new)
        return nullptr;
    add_way(reach, route->target);
    return add(&reach->trees, route->target);
}

int reach_find(struct reach *reach, const struct ctl *ctl, const char *mount, const char *key)
{
    struct array queue = {}, path = {}; /* of the trees that are to be listed */
    struct route route = {};
    int status = CTL_DONE;
    reach_free(reach);
    const char *tree = key ? add(&reach->trees, key) : nullptr;
    array_append(&queue, (const void *)&tree, tree ? sizeof(tree) : 0);
    /* No link leads out of the root's tree. */
    for (size_t at = 0; at < queue.bytes && status == CTL_DONE && !has(&reach->trees, "");
         at += sizeof(tree)) {
        struct txn_reply listing = {};
        memcpy((void *)&tree, queue.data + at, sizeof(tree));
        list(ctl, tree, &listing);
        for (const char *link; status == CTL_DONE && (link = next_link(&listing));) {
            path.bytes = 0;
            text_append(&path, "%s/%s", mount, link);
            status = route_find(&route, ctl, path.data);
            tree = add_route(reach, ctl, &route);
            array_append(&queue, (const void *)&tree, tree ? sizeof(tree) : 0);
        }
        txn_reply_free(&listing);
    }
    route_free(&route);
    array_free(&queue);
    array_free(&path);
    return status;
}

void reach_free(struct reach *reach)
{
    tdestroy(reach->trees, memory_free);
    tdestroy(reach->ways, memory_free);
    *reach = (struct reach){};
}
