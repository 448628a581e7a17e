/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/replayer.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "host/mount_calls.h"

enum { ALL_READ_WRITE = 0666 };

static int open_beneath(int dir, const char *path, int flags)
{
    struct open_how how = {.flags = (uint64_t)(O_PATH | O_NOFOLLOW | O_CLOEXEC | flags),
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_XDEV | RESOLVE_NO_SYMLINKS};
    int fd = (int)syscall(SYS_openat2, dir, path, &how, sizeof(how));
    return fd < 0 ? -errno : fd;
}

/* -EXDEV: something else is mounted there. */
static int open_root(const char *mountpoint, bool read_only, const struct replay_task *task)
{
    struct stat root;
    struct mount_attr writable = {.attr_clr = MOUNT_ATTR_RDONLY};
    int fd = read_only ? sys_open_tree(AT_FDCWD, mountpoint, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC)
                       : open(mountpoint, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = fstat(fd, &root) < 0 ? -errno : 0;
    if (status == 0 && root.st_dev != task->device)
        status = -EXDEV;
    if (status == 0 && read_only &&
        sys_mount_setattr(fd, "", AT_EMPTY_PATH, &writable, sizeof(writable)) < 0)
        status = -errno;
    if (status == 0)
        return fd;
    close(fd);
    return status;
}

static int make(int dir, const struct replay_task *task)
{
    if (S_ISDIR(task->mode))
        return mkdirat(dir, task->name, task->mode & 0777);
    if (S_ISLNK(task->mode))
        return symlinkat("-", dir, task->name);
    return mknodat(dir, task->name, task->mode & (S_IFMT | ALL_READ_WRITE), 0);
}

static int move(int root, int dir, const struct replay_task *task)
{
    int from = open_beneath(root, task->from_dir, O_DIRECTORY);
    if (from < 0) {
        errno = -from;
        return -1;
    }
    int result = renameat2(from, task->from_name, dir, task->name,
                           task->call == REPLAY_EXCHANGE ? RENAME_EXCHANGE : 0);
    int error = errno;
    close(from);
    errno = error;
    return result;
}

/* IN_MODIFY, but only for the file's owner. */
static int set_mtime(const char *path)
{
    const struct timespec mtime[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_nsec = UTIME_NOW}};
    return utimensat(AT_FDCWD, path, mtime, 0);
}

/* IN_ATTRIB. */
static int touch(const char *path)
{
    return utimensat(AT_FDCWD, path, NULL, 0);
}

static int open_and_close(const char *path, bool modify)
{
    int fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    if (modify)
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 1);
    return close(fd);
}

/* A program cannot be run while it is open for writing or being truncated (ETXTBSY). */
static int raise_events(const char *path, const struct stat *file, enum replay_call call)
{
    if (!S_ISREG(file->st_mode) || call == REPLAY_ATTRIB)
        return touch(path);
    if (file->st_mode & 0111)
        return set_mtime(path) == 0 ? 0 : touch(path);
    if (call == REPLAY_MODIFY)
        return set_mtime(path) == 0 ? 0 : truncate(path, file->st_size);
    return open_and_close(path, call == REPLAY_WRITE);
}

/* Through a descriptor, so that it is the inode that was checked. */
static int change_inode(int dir, const struct replay_task *task)
{
    char path[64];
    struct stat file;
    int fd = open_beneath(dir, task->name, 0);
    if (fd < 0) {
        errno = -fd;
        return -1;
    }
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    errno = ESTALE;
    bool found = fstat(fd, &file) == 0 && file.st_ino == task->ino;
    int result = found ? raise_events(path, &file, task->call) : -1;
    int error = errno;
    close(fd);
    errno = error;
    return result;
}

static int call(int root, int dir, const struct replay_task *task)
{
    struct stat stat_now;
    switch (task->call) {
    case REPLAY_HANDSHAKE:
        return fstatat(dir, task->name, &stat_now, AT_SYMLINK_NOFOLLOW);
    case REPLAY_MAKE:
        return make(dir, task);
    case REPLAY_REMOVE:
        return unlinkat(dir, task->name, S_ISDIR(task->mode) ? AT_REMOVEDIR : 0);
    case REPLAY_MOVE:
    case REPLAY_EXCHANGE:
        return move(root, dir, task);
    default:
        return change_inode(dir, task);
    }
}

static int replay(const char *mountpoint, bool read_only, const struct replay_task *task)
{
    int root = open_root(mountpoint, read_only, task);
    if (root < 0)
        return root;
    int dir = open_beneath(root, task->dir, O_DIRECTORY);
    int status = dir < 0 ? dir : call(root, dir, task) < 0 ? -errno : 0;
    if (dir >= 0)
        close(dir);
    close(root);
    return status;
}

int replayer_main(const char *mountpoint, bool read_only)
{
    static struct replay_task task;
    umask(0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    while (read(STDIN_FILENO, &task, sizeof(task)) == (ssize_t)sizeof(task)) {
        int32_t status = replay(mountpoint, read_only, &task);
        if (write(STDIN_FILENO, &status, sizeof(status)) < 0)
            break;
    }
    return 0;
}
