/* SPDX-License-Identifier: MIT */
/*
 * What an exact deployment needs, and transactions cannot show or do.
 *
 * Root runs this in directories that others can change. So each call names one component in a
 * directory that deploy_open_parent() has opened, and does not follow it.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "ctl/deploy/deploy_plan.h"

enum { BLOCK_BYTES = 512, PROC_PATH_BYTES = NAME_MAX + 32 };

/* A name in a directory. The calls for extended attributes need it as a path. */
struct at {
    int dir;
    const char *name;
    char path[PROC_PATH_BYTES];
};

static void set_name(struct at *at, const char *name)
{
    at->name = *name ? name : "."; /* the mount's root */
    snprintf(at->path, sizeof(at->path), "/proc/self/fd/%d/%s", at->dir, at->name);
}

/* The caller closes at->dir, unless this fails. */
static int open_at(struct deploy *d, const char *key, struct at *at)
{
    const char *name;
    at->dir = deploy_open_parent(d, key, &name);
    if (at->dir < 0)
        return at->dir;
    set_name(at, name);
    return 0;
}

/* ---- Looking ---- */

/* Appends those that a listing leaves out. False with errno. */
static bool add_other_xattrs(struct deploy *d, const struct at *at, struct found *found)
{
    char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
    struct array all = {0};
    ssize_t names_bytes = llistxattr(at->path, names, sizeof(names)), bytes = 0;
    for (const char *name = names; names_bytes > 0 && name < names + names_bytes && bytes >= 0;
         name += strlen(name) + 1) {
        if (deploy_takes_xattr(name) || !deploy_covers_xattr(d, name) ||
            (bytes = lgetxattr(at->path, name, value, sizeof(value))) < 0)
            continue;
        char *copy = deploy_keep(d, memory_alloc(strlen(name) + 1 + (size_t)bytes));
        const struct deploy_xattr xattr = {
            copy, memcpy(stpcpy(copy, name) + 1, value, (size_t)bytes), (size_t)bytes};
        array_append(&all, &xattr, sizeof(xattr));
    }
    int error = names_bytes < 0 || bytes < 0 ? errno : 0;
    if (all.bytes) {
        array_append(&all, found->xattrs, found->xattr_count * sizeof(*found->xattrs));
        found->xattrs = deploy_keep(d, all.data);
        found->xattr_count = all.bytes / sizeof(*found->xattrs);
    }
    errno = error;
    return error == 0;
}

static bool inspect(struct deploy *d, const struct at *at, struct found *found)
{
    struct stat st;
    if (fstatat(at->dir, at->name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    found->ino = st.st_ino;
    found->rdev = st.st_rdev;
    found->stored_bytes = (uint64_t)st.st_blocks * BLOCK_BYTES;
    /* Unsigned, because the earliest time overflows on the way. */
    found->mtime_ns = (int64_t)((uint64_t)st.st_mtim.tv_sec * DEPLOY_NS_PER_SECOND +
                                (uint64_t)st.st_mtim.tv_nsec);
    if (st.st_nlink > 1 && !S_ISDIR(st.st_mode) && !deploy_has_met_link(d, st.st_ino))
        map_insert(&d->plan->met_links, st.st_ino, memory_alloc(sizeof(struct map_link)));
    return add_other_xattrs(d, at, found);
}

/* A name that has vanished since the listing fails its task's condition, if it has a task. */
int deploy_inspect(struct deploy *d, struct found *found, size_t count)
{
    struct at at;
    bool is_root = strcmp(found->entry.path, "/") == 0;
    int error = open_at(d, is_root ? "" : found->entry.path, &at);
    if (error)
        return error;
    for (size_t i = 0; error == 0 && i < count; i++) {
        set_name(&at, basename(found[i].entry.path));
        if (!inspect(d, &at, &found[i]) && errno != ENOENT)
            error = deploy_fail(d, -errno, found[i].entry.path, strerror(errno));
    }
    close(at.dir);
    return error;
}

/* ---- Changing ---- */

void deploy_times(const struct deploy_entry *wanted, struct timespec times[2])
{
    int64_t rest = wanted->mtime_ns % DEPLOY_NS_PER_SECOND;
    times[0] = (struct timespec){.tv_nsec = UTIME_OMIT};
    times[1] = (struct timespec){.tv_sec = wanted->mtime_ns / DEPLOY_NS_PER_SECOND - (rest < 0),
                                 .tv_nsec = rest < 0 ? rest + DEPLOY_NS_PER_SECOND : rest};
}

static bool is_left_to_finish(const struct deploy *d, const struct task *task, const char *name)
{
    return deploy_covers_xattr(d, name) &&
           (!deploy_takes_xattr(name) || (task->defers_xattrs && deploy_defers_xattr(name)));
}

/* After the content and the owner, whose changes clear security.capability. False with errno. */
static bool finish(const struct deploy *d, const struct task *task, const struct at *at)
{
    const struct deploy_entry *wanted = task->wanted;
    char names[XATTR_LIST_MAX];
    struct timespec times[2];
    ssize_t bytes = llistxattr(at->path, names, sizeof(names));
    if (bytes < 0)
        return false;
    for (const char *name = names; name < names + bytes; name += strlen(name) + 1)
        if (is_left_to_finish(d, task, name) &&
            !deploy_find_xattr(wanted->xattrs, wanted->xattr_count, name) &&
            lremovexattr(at->path, name) < 0)
            return false;
    for (size_t i = 0; i < wanted->xattr_count; i++) {
        const struct deploy_xattr *x = &wanted->xattrs[i];
        if (is_left_to_finish(d, task, x->name) &&
            lsetxattr(at->path, x->name, x->value, x->bytes, 0) < 0)
            return false;
    }
    deploy_times(wanted, times);
    return utimensat(at->dir, at->name, times, AT_SYMLINK_NOFOLLOW) == 0;
}

static int explain(struct deploy *d, const struct task *task, int error)
{
    const struct deploy_entry *wanted = task->wanted;
    if (error == ENOENT && S_ISREG(wanted->mode) &&
        deploy_find_xattr(wanted->xattrs, wanted->xattr_count, DEPLOY_TTL))
        return 0; /* it has expired again */
    if (error == ENOENT || error == EEXIST)
        return deploy_fail(d, -ECANCELED, task->key, "it was changed meanwhile");
    return deploy_fail(d, -error, task->key, strerror(error));
}

static int make_link(struct deploy *d, const struct task *task, const struct at *at)
{
    struct at old;
    int error = open_at(d, task->linked_key, &old);
    if (error)
        return error;
    error = linkat(old.dir, old.name, at->dir, at->name, 0) < 0 ? explain(d, task, errno) : 0;
    close(old.dir);
    return error;
}

int deploy_call(struct deploy *d, const struct task *task, const char *key)
{
    struct at at;
    int error = open_at(d, key, &at);
    if (error)
        return error;
    if (task->kind == TASK_LINK)
        error = make_link(d, task, &at);
    else if (task->kind == TASK_VOLUME)
        error = deploy_create_volume(d, task, at.dir, at.name);
    else if (task->kind == TASK_MKNOD
                 ? mknodat(at.dir, at.name, task->mode & S_IFMT, task->wanted->rdev) < 0
                 : !finish(d, task, &at))
        error = explain(d, task, errno);
    close(at.dir);
    return error;
}
