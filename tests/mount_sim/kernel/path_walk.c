/* SPDX-License-Identifier: MIT */
#include "kernel/path_walk.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"

enum { MOST_LINKS = 40 };

static void move_to(struct path_walk *walk, struct dentry *directory)
{
    struct dentry *old = walk->directory;
    walk->directory = dentry_get(directory);
    dentry_put(old);
}

bool path_walk_has_plain_name(const struct path_walk *walk)
{
    return strcmp(walk->name, ".") != 0 && strcmp(walk->name, "..") != 0;
}

int path_walk_step(struct task *t, const struct path_walk *walk, struct dentry **out)
{
    struct dentry *directory = walk->directory;
    if (!path_walk_has_plain_name(walk)) {
        *out = dentry_get(walk->name[1] && directory->parent ? directory->parent : directory);
        return 0;
    }
    int status = dentry_revalidate(t, directory, walk->name, walk->must_ask, out);
    if (status < 0 || *out)
        return status;
    rw_lock_read(&directory->inode->lock);
    status = dentry_look_up(t, directory, walk->name, walk->must_ask, out);
    rw_lock_release(&directory->inode->lock);
    return status;
}

int path_walk_read_link(struct task *t, struct kernel_inode *link)
{
    char target[KERNEL_PAGE_BYTES] = "";
    if (link->target)
        return 0;
    struct kernel_request *r = kernel_inode_request(link, FUSE_READLINK, NULL, 0);
    const int status = kernel_request_call_for_data(t, r, target, sizeof(target) - 1);
    if (status >= 0 && !link->target)
        link->target = memory_strdup(target);
    return status < 0 ? status : 0;
}

/* NOLINTBEGIN(misc-no-recursion): as deep as MOST_LINKS */

static int find_last(struct task *t, struct path_walk *walk, bool follows, struct dentry **out)
{
    for (;;) {
        int status = path_walk_step(t, walk, out);
        if (status < 0 || !follows || !S_ISLNK((*out)->inode->attr.mode))
            return status;
        status = path_walk_follow(t, walk, (*out)->inode);
        dentry_put(*out);
        *out = NULL;
        if (status < 0)
            return status;
    }
}

static int enter_last(struct task *t, struct path_walk *walk)
{
    struct dentry *next;
    int status = find_last(t, walk, true, &next);
    if (status == 0 && !kernel_inode_is_directory(next->inode))
        status = -ENOTDIR;
    if (status == 0)
        move_to(walk, next);
    dentry_put(next);
    return status;
}

static int walk_names(struct task *t, struct path_walk *walk, const char *path)
{
    if (path[0] == '/')
        move_to(walk, walk->directory->mount->root);
    strcpy(walk->name, ".");
    path += strspn(path, "/");
    while (*path) {
        const size_t bytes = strcspn(path, "/");
        int status = kernel_inode_permit(t, walk->directory->inode, X_OK);
        if (status < 0)
            return status;
        if (bytes >= sizeof(walk->name))
            return -ENAMETOOLONG;
        snprintf(walk->name, sizeof(walk->name), "%.*s", (int)bytes, path);
        path += bytes + strspn(path + bytes, "/");
        status = *path ? enter_last(t, walk) : 0;
        if (status < 0)
            return status;
    }
    return 0;
}

int path_walk_follow(struct task *t, struct path_walk *walk, struct kernel_inode *link)
{
    if (++walk->links > MOST_LINKS)
        return -ELOOP;
    const int status = path_walk_read_link(t, link);
    return status < 0 ? status : walk_names(t, walk, link->target);
}

/* NOLINTEND(misc-no-recursion) */

int path_walk_begin(struct task *t, struct path_walk *walk, const char *path, int flags)
{
    const struct kernel_mount *mount = kernels[t->node].mount;
    struct dentry *start = path[0] == '/' ? NULL : t->process->directory;
    *walk = (struct path_walk){.must_ask = flags & WALK_AGAIN};
    if (!path[0])
        return -ENOENT;
    if (!start && !mount)
        return -ENOTCONN;
    walk->directory = dentry_get(start ? start : mount->root);
    return walk_names(t, walk, path);
}

void path_walk_end(struct path_walk *walk)
{
    dentry_put(walk->directory);
    walk->directory = NULL;
}

int path_walk_to_parent(struct task *t, struct path_walk *walk, const char *path, int flags)
{
    const int status = path_walk_begin(t, walk, path, flags);
    if (status != -ESTALE)
        return status;
    path_walk_end(walk);
    return path_walk_begin(t, walk, path, flags | WALK_AGAIN);
}

static int resolve_once(struct task *t, const char *path, int flags, struct dentry **out)
{
    struct path_walk walk;
    int status = path_walk_begin(t, &walk, path, flags);
    *out = NULL;
    if (status == 0)
        status = find_last(t, &walk, flags & WALK_FOLLOW, out);
    path_walk_end(&walk);
    return status;
}

int path_walk_resolve(struct task *t, const char *path, int flags, struct dentry **out)
{
    const int status = resolve_once(t, path, flags, out);
    return status == -ESTALE ? resolve_once(t, path, flags | WALK_AGAIN, out) : status;
}

int path_walk_and_act(struct task *t, const char *path, int flags,
                      int (*act)(struct task *t, struct dentry *dentry, void *ctx), void *ctx)
{
    for (;; flags |= WALK_AGAIN) {
        struct dentry *dentry;
        int result = path_walk_resolve(t, path, flags, &dentry);
        if (result < 0)
            return result;
        result = act(t, dentry, ctx);
        dentry_put(dentry);
        if (result != -ESTALE || (flags & WALK_AGAIN))
            return result;
    }
}
