/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/repeater.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

enum { ALL_READ_WRITE = 0666 };

static int open_beneath(int dir, const char *path, int flags)
{
    struct open_how how = {.flags = (uint64_t)(O_PATH | O_NOFOLLOW | O_CLOEXEC | flags),
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_XDEV | RESOLVE_NO_SYMLINKS};
    int fd = (int)syscall(SYS_openat2, dir, path, &how, sizeof(how));
    return fd < 0 ? -errno : fd;
}

/* -EXDEV: something else is mounted there. */
static int open_root(const char *mountpoint, const struct repeat_order *order)
{
    struct stat root;
    int fd = open(mountpoint, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = fstat(fd, &root) < 0 ? -errno : 0;
    if (status == 0 &&
        (major(root.st_dev) != order->device_major || minor(root.st_dev) != order->device_minor))
        status = -EXDEV;
    if (status == 0)
        return fd;
    close(fd);
    return status;
}

static int make(int dir, const struct repeat_order *order)
{
    if (S_ISDIR(order->mode))
        return mkdirat(dir, order->name, order->mode & 0777);
    if (S_ISLNK(order->mode))
        return symlinkat("-", dir, order->name);
    return mknodat(dir, order->name, order->mode & (S_IFMT | ALL_READ_WRITE), 0);
}

static int move(int root, int dir, const struct repeat_order *order)
{
    int to = open_beneath(root, order->to_dir, O_DIRECTORY);
    if (to < 0) {
        errno = -to;
        return -1;
    }
    int result = renameat2(dir, order->name, to, order->to_name,
                           order->call == REPEAT_SWAP ? RENAME_EXCHANGE : 0);
    int error = errno;
    close(to);
    errno = error;
    return result;
}

/* IN_MODIFY by mtime, which its owner alone may set; else IN_ATTRIB. */
static int touch(const char *path, bool written)
{
    const struct timespec mtime[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_nsec = UTIME_NOW}};
    if (written && utimensat(AT_FDCWD, path, mtime, 0) == 0)
        return 0;
    return utimensat(AT_FDCWD, path, NULL, 0);
}

/* While somebody can write to a program, it cannot be run. */
static int write_to(const char *path, const struct repeat_order *order)
{
    if (order->mode & 0111)
        return touch(path, order->call == REPEAT_WRITE);
    int fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    if (order->call == REPEAT_WRITE)
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 1);
    return close(fd);
}

/* By its descriptor, so that it is what was looked at. */
static int change_inode(int dir, const struct repeat_order *order)
{
    char path[64];
    struct stat stat_now;
    int fd = open_beneath(dir, order->name, 0);
    if (fd < 0) {
        errno = -fd;
        return -1;
    }
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    bool regular = fstat(fd, &stat_now) == 0 && S_ISREG(stat_now.st_mode);
    int result =
        regular && order->call != REPEAT_TOUCH ? write_to(path, order) : touch(path, false);
    int error = errno;
    close(fd);
    errno = error;
    return result;
}

static int call(int root, int dir, const struct repeat_order *order)
{
    struct stat stat_now;
    switch (order->call) {
    case REPEAT_HELLO:
        return fstatat(dir, order->name, &stat_now, AT_SYMLINK_NOFOLLOW);
    case REPEAT_MAKE:
        return make(dir, order);
    case REPEAT_REMOVE:
        return unlinkat(dir, order->name, S_ISDIR(order->mode) ? AT_REMOVEDIR : 0);
    case REPEAT_MOVE:
    case REPEAT_SWAP:
        return move(root, dir, order);
    default:
        return change_inode(dir, order);
    }
}

static int repeat(const char *mountpoint, const struct repeat_order *order)
{
    int root = open_root(mountpoint, order);
    if (root < 0)
        return root;
    int dir = open_beneath(root, order->dir, O_DIRECTORY);
    int status = dir < 0 ? dir : call(root, dir, order) < 0 ? -errno : 0;
    if (dir >= 0)
        close(dir);
    close(root);
    return status;
}

int repeater_main(const char *mountpoint)
{
    static struct repeat_order order;
    umask(0);
    while (read(STDIN_FILENO, &order, sizeof(order)) == (ssize_t)sizeof(order)) {
        int32_t status = repeat(mountpoint, &order);
        if (write(STDIN_FILENO, &status, sizeof(status)) < 0)
            break;
    }
    return 0;
}
