/* SPDX-License-Identifier: MIT */
#include "http/tree.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "http/mount.h"

enum { STALE_TRIES = 10 };

int tree_find(int root, const char *key, struct tree_file *file)
{
    struct open_how how = {.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC,
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
    file->fd = (int)syscall(SYS_openat2, root, *key ? key : ".", &how, sizeof(how));
    if (file->fd < 0)
        return -errno;
    if (fstat(file->fd, &file->stat) < 0) {
        int error = errno;
        close(file->fd);
        return -error;
    }
    snprintf(file->link, sizeof(file->link), "/proc/self/fd/%d", file->fd);
    return 0;
}

int tree_find_local(int root, const char *key, struct tree_file *file)
{
    int replica = openat(root, ".raft/local", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (replica < 0)
        return -errno;
    int error = -ESTALE; /* a directory was removed during the lookup */
    for (int tries = 0; error == -ESTALE && tries < STALE_TRIES; tries++)
        error = tree_find(replica, key, file);
    close(replica);
    return error;
}

int tree_open_local(int root, const char *key, mode_t type)
{
    struct tree_file file = {0};
    int error = tree_find_local(root, key, &file);
    if (error)
        return error == -ENOTDIR || error == -ELOOP ? -ENOENT : error;
    int fd = -ENOENT;
    if ((file.stat.st_mode & S_IFMT) == type) {
        fd = open(file.link, O_RDONLY | O_CLOEXEC);
        fd = fd < 0 ? -errno : fd;
    }
    close(file.fd);
    return fd;
}

struct reply tree_failure(int error)
{
    switch (error) {
    case ENOENT:
    case ENOTDIR:
        return reply_line(404, "no such key");
    case EACCES:
        return reply_line(403, "permission denied to the user that runs raftfs-http");
    case ELOOP:
        return reply_line(403, "the key leads through a symbolic link, which is not followed");
    case EXDEV:
        return reply_line(403, "the key leads into another mount");
    case ETIMEDOUT:
    case EROFS:
        return reply_line(503, "no quorum: keys cannot be read; see /health");
    case ENOTCONN:
    case ECONNABORTED:
        return mount_failure("", error);
    case ENOSYS:
    case EPERM:
        return reply_line(500, "openat2(2) is blocked or missing: keys need Linux 5.6, and a unit "
                               "without RestrictSUIDSGID=");
    default:
        return reply_line(503, "the key cannot be read: %s", strerror(error));
    }
}
