/* SPDX-License-Identifier: MIT */
#include "ctl/keys/route.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/txn_client.h"
#include "base/memory.h"
#include "base/text.h"
#include "ctl/keys/keys.h"

/* Also where mountinfo does not list the mount, as in a chroot without /proc. NULL: outside. */
static char *key_at(const struct ctl *ctl, const char *path)
{
    char root[PATH_MAX];
    if (mounts_containing(path))
        return key_path_at(ctl->mount, path);
    if (!realpath(ctl->mount, root) || !mounts_is_beneath(path, root))
        return nullptr;
    path += strlen(root);
    return memory_strdup(path + (*path == '/'));
}

/*
 * EPERM is for special files. After the last two errors the watch looks again: a directory above
 * has become a link, or the daemon was replaced.
 */
bool route_is_no_link(int error)
{
    return error == -ENOENT || error == -ENOTDIR || error == -EACCES || error == -EPERM ||
           error == -ENAMETOOLONG || error == -ELOOP || error == -ESTALE;
}

/* `target` stays empty if the key is no link. */
static int read_link(const struct ctl *ctl, const char *key, char target[PATH_MAX])
{
    struct txn_script script = {0};
    struct txn_reply reply = {0};
    struct txn_result result;
    int root, status = keys_open_mount(ctl, &root);
    if (status != CTL_DONE)
        return status;
    txn_line(&script, "stale", nullptr);
    txn_line(&script, "stat", key);
    int error = txn_run(root, &script, &reply);
    while (error == 0 && txn_next(&reply, &result))
        if (result.kind == TXN_TARGET)
            snprintf(target, PATH_MAX, "%s", result.data);
    if (error && !route_is_no_link(error))
        status = ctl_fail(keys_exit_status(error, reply.read_only), "watch: %s", reply.why);
    txn_script_free(&script);
    txn_reply_free(&reply);
    close(root);
    return status;
}

/* The same for an absolute path without links above it. One in the tree is added to the route. */
static int visit(struct route *route, const struct ctl *ctl, const char *path,
                 char target[PATH_MAX])
{
    char *key = key_at(ctl, path);
    int status = key && *key ? read_link(ctl, key, target) : CTL_DONE;
    if (!key && readlink(path, target, PATH_MAX - 1) < 0)
        target[0] = '\0';
    if (key && *target)
        route->links[route->link_count++] = key;
    else
        memory_free(key);
    return status;
}

static void go_up(struct array *path)
{
    while (path->bytes > 0 && path->data[--path->bytes] != '/')
        continue;
    path->data[path->bytes] = '\0';
}

int route_find(struct route *route, const struct ctl *ctl, const char *path)
{
    struct array reached = {0}, rest = {0};
    int status = CTL_DONE, followed = 0;
    route_free(route);
    text_append(&reached, "%s", "");
    text_append(&rest, "%s", path);
    for (char *next = rest.data; next && status == CTL_DONE && !route->loops;) {
        const char *name = strsep(&next, "/");
        char target[PATH_MAX] = "";
        if (strcmp(name, "..") == 0) {
            go_up(&reached);
        } else if (*name && strcmp(name, ".") != 0) {
            text_append(&reached, "/%s", name);
            status = visit(route, ctl, reached.data, target);
        }
        if (!*target)
            continue;
        struct array spliced = {0};
        text_append(&spliced, "%s/%s", target, next ? next : "");
        array_free(&rest);
        rest = spliced;
        next = rest.data;
        if (*target == '/')
            reached.bytes = 0;
        go_up(&reached);
        route->loops = ++followed > ROUTE_MOST_LINKS;
    }
    if (status == CTL_DONE && !route->loops)
        route->target = key_at(ctl, reached.bytes ? reached.data : "/");
    array_free(&reached);
    array_free(&rest);
    return status;
}

/* Users get no events for a path that they may not list. A link itself needs no such right. */
static int check_dirs(const struct ctl *ctl, const char *key, bool is_link)
{
    struct array dir = {0};
    struct stat st;
    int status = CTL_DONE;
    text_append(&dir, "%s%s%s", ctl->mount, *key ? "/" : "", key);
    for (char *end = strrchr(dir.data, is_link ? '/' : '\0');
         status == CTL_DONE && end && end >= dir.data + strlen(ctl->mount);
         end = strrchr(dir.data, '/')) {
        *end = '\0';
        if (stat(dir.data, &st) == 0 && S_ISDIR(st.st_mode) && access(dir.data, R_OK | X_OK) != 0)
            status = ctl_fail(CTL_FAILED, "%s: watching requires permission to list this directory",
                              dir.data);
    }
    array_free(&dir);
    return status;
}

int route_check_rights(const struct route *route, const struct ctl *ctl)
{
    int status = route->target ? check_dirs(ctl, route->target, false) : CTL_DONE;
    for (size_t i = 0; status == CTL_DONE && i < route->link_count; i++)
        status = check_dirs(ctl, route->links[i], true);
    return status;
}

void route_free(struct route *route)
{
    for (size_t i = 0; i < route->link_count; i++)
        memory_free(route->links[i]);
    memory_free(route->target);
    *route = (struct route){0};
}
