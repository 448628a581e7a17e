/* SPDX-License-Identifier: MIT */
#include "csi/target.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/report.h"
#include "csi/flush.h"
#include "host/mount_calls.h"
#include "host/mountinfo.h"

/* On the directory beneath the bind, where it outlasts the driver and needs no daemon. */
enum { BUFFERED_MARK = S_ISVTX };

enum content {
    CONTENT_NONE, /* the target is missing, or a directory without a mount */
    CONTENT_VOLUME,
    CONTENT_STALE,
    CONTENT_OTHER,
};

static bool is_volume(const struct statx *st, const struct volume *v)
{
    return makedev(st->stx_dev_major, st->stx_dev_minor) == v->device && st->stx_ino == v->ino;
}

/* The volume itself has just been found, and asking again would recall its delegation. */
static bool examine(const char *path, const struct volume *v, enum content *content,
                    struct reply *reply)
{
    struct statx st;
    *content = CONTENT_NONE;
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT || reply_errno(reply, errno, "open", path, NULL);
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
        is_volume(&st, v)) {
        close(fd);
        *content = CONTENT_VOLUME;
        return true;
    }
    int flags = AT_EMPTY_PATH | AT_STATX_FORCE_SYNC;
    int error = statx(fd, "", flags, STATX_BASIC_STATS, &st) < 0 ? errno : 0;
    close(fd);
    if (error == ENOTCONN || error == ESTALE || error == ENOENT || (!error && st.stx_nlink == 0))
        *content = CONTENT_STALE;
    else if (error)
        return reply_errno(reply, error, "examine", path, NULL);
    else if (!S_ISDIR(st.stx_mode) || (st.stx_attributes & STATX_ATTR_MOUNT_ROOT))
        *content = CONTENT_OTHER;
    return true;
}

/* ---- Unpublishing ---- */

/* 1 if a part of a raftfs is mounted at the path, 0 if none is, or -errno. */
static int find_bind(const char *path)
{
    char parent[PATH_MAX], real[PATH_MAX], dir[2 * PATH_MAX];
    const char *name = strrchr(path, '/') + 1;
    snprintf(parent, sizeof(parent), "%.*s", (int)(name - path), path);
    if (!realpath(parent, real))
        return errno == ENOENT ? 0 : -errno;
    snprintf(dir, sizeof(dir), "%s/%s", real[1] ? real : "", name);
    struct mountinfo mounts;
    int found = mountinfo_open(&mounts);
    while (!found && mountinfo_next(&mounts))
        found = *mounts.root && strcmp(mounts.dir, dir) == 0;
    mountinfo_close(&mounts);
    return found;
}

/*
 * Lazily, since a call that waits for the daemon keeps the bind busy. Another mount goes only if it
 * covers one. By propagation, one unmount can remove several lines of the table.
 */
static bool detach(const char *path, struct reply *reply)
{
    int found;
    while ((found = find_bind(path)) > 0)
        if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) < 0)
            return reply_errno(reply, errno, "unmount", path, NULL);
    return found == 0 || reply_errno(reply, -found, "find the mounts at", path, NULL);
}

/* A repetition finds the directory again, so it stays while waiting can still help. */
bool target_unpublish(const char *path, struct reply *reply)
{
    struct statx st;
    if (!detach(path, reply))
        return false;
    const bool exists =
        statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_MODE, &st) == 0;
    const bool is_buffered = exists && (st.stx_mode & BUFFERED_MARK);
    const int synced = exists ? flush_changes(is_buffered) : 0;
    if (synced == -ETIMEDOUT)
        return reply_errno(reply, ETIMEDOUT, "commit the buffered changes of", path, NULL);
    if (rmdir(path) == 0)
        report_info("unpublished %s", path);
    else if (errno != ENOENT)
        return reply_errno(reply, errno, "remove", path,
                           errno == EBUSY ? "what is mounted there is not a raftfs volume" : NULL);
    return synced == 0 || reply_errno(reply, -synced, "commit the buffered changes of", path,
                                      "this host has lost some; see its daemon's log");
}

/* ---- Publishing ---- */

static bool make_directory(const char *path, const struct volume *v)
{
    return (mkdir(path, 0700) == 0 || errno == EEXIST) &&
           (!v->is_buffered || chmod(path, BUFFERED_MARK | 0700) == 0);
}

static bool attach(const char *path, const struct volume *v, uint64_t attributes,
                   struct reply *reply)
{
    /* Private, so that a mount in the volume does not spread between the tree and the pods. */
    struct mount_attr attr = {.attr_set = attributes | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV,
                              .attr_clr = attributes & MOUNT_ATTR_NOATIME ? MOUNT_ATTR__ATIME : 0,
                              .propagation = MS_PRIVATE};
    int tree = sys_open_tree(v->dir, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    bool attached = tree >= 0 &&
                    sys_mount_setattr(tree, "", AT_EMPTY_PATH, &attr, sizeof(attr)) == 0 &&
                    make_directory(path, v) &&
                    sys_move_mount(tree, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0;
    if (attached)
        report_info("published %s at %s", v->id, path);
    else
        reply_errno(reply, errno, "mount the volume at", path,
                    errno == EPERM ? "the driver needs CAP_SYS_ADMIN; make its container privileged"
                                   : NULL);
    if (tree >= 0)
        close(tree);
    return attached;
}

bool target_has_volume(const char *path, const struct volume *v, bool *has, struct reply *reply)
{
    enum content content;
    const bool known = examine(path, v, &content, reply);
    *has = content == CONTENT_VOLUME;
    return known;
}

/*
 * The mount table outlasts the driver. But a line of it does not prove a bind: its directory may
 * have been removed, and another created under that name.
 */
bool target_require_unused(const struct volume *v, struct reply *reply)
{
    enum content content;
    struct mountinfo mounts;
    int status = mountinfo_open(&mounts);
    bool unused = status == 0 || reply_errno(reply, -status, "find the mounts of", v->id, NULL);
    while (unused && mountinfo_next(&mounts))
        if (mounts.device == v->device && *mounts.root && strcmp(mounts.root + 1, v->id) == 0)
            unused = examine(mounts.dir, v, &content, reply) &&
                     (content != CONTENT_VOLUME ||
                      reply_fail(reply, GRPC_FAILED_PRECONDITION,
                                 "%.200s is for one pod (ReadWriteOncePod), and is still mounted "
                                 "at %.400s",
                                 v->id, mounts.dir));
    mountinfo_close(&mounts);
    return unused;
}

bool target_publish(const char *path, const struct volume *v, uint64_t attributes,
                    struct reply *reply)
{
    struct statvfs tree, bind;
    enum content content;
    if (fstatvfs(v->root, &tree) < 0)
        return reply_errno(reply, errno, "publish", v->id, NULL);
    if ((tree.f_flag & ST_RDONLY) && !(attributes & MOUNT_ATTR_RDONLY))
        return reply_fail(reply, GRPC_FAILED_PRECONDITION,
                          "cannot publish %.400s for writing: the driver's mount is read-only",
                          v->id);
    if (!examine(path, v, &content, reply))
        return false;
    if (content == CONTENT_STALE && !(detach(path, reply) && examine(path, v, &content, reply)))
        return false;
    if (content == CONTENT_NONE)
        return attach(path, v, attributes, reply);
    if (content != CONTENT_VOLUME)
        return reply_fail(reply, GRPC_ALREADY_EXISTS, "%.400s is another mount, or no directory",
                          path);
    if (statvfs(path, &bind) < 0)
        return reply_errno(reply, errno, "examine", path, NULL);
    unsigned long wanted = (attributes & MOUNT_ATTR_RDONLY ? ST_RDONLY : 0) |
                           (attributes & MOUNT_ATTR_NOEXEC ? ST_NOEXEC : tree.f_flag & ST_NOEXEC);
    return (bind.f_flag & (ST_RDONLY | ST_NOEXEC)) == wanted ||
           reply_fail(reply, GRPC_ALREADY_EXISTS,
                      "%.400s is published at %.400s with other mount options", v->id, path);
}

bool target_statvfs(const char *path, const struct volume *v, struct statvfs *out,
                    struct reply *reply)
{
    enum content content;
    if (!examine(path, v, &content, reply))
        return false;
    if (content != CONTENT_VOLUME)
        return reply_fail(reply, GRPC_NOT_FOUND, "%.400s is not published at %.400s%s", v->id, path,
                          content == CONTENT_STALE ? ": that mount is dead; delete the pod" : "");
    return fstatvfs(v->dir, out) == 0 || reply_errno(reply, errno, "examine", path, NULL);
}
