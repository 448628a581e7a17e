/* SPDX-License-Identifier: MIT */
#include "disk/file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "disk/disk_watch.h"

/* Connections take the most: several hundred, if others open and do not use them. */
enum { ENOUGH_DESCRIPTORS = 1024 };

void file_sync_failed(const char *path, int status)
{
    report_fatal("sync failed in %s: %s. The state on disk is unknown: repair the disk and "
                 "restart this node",
                 path, strerror(-status));
}

int file_try_sync(int fd, const char *path)
{
    struct disk_call call;
    disk_call_begin(&call, path);
    return disk_call_end(&call, fsync(fd) < 0 ? -errno : 0);
}

void file_sync(int fd, const char *path)
{
    int status = file_try_sync(fd, path);
    if (status < 0)
        file_sync_failed(path, status);
}

int file_sync_dir(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    file_sync(fd, path);
    close(fd);
    return 0;
}

void file_join(const char *dir, const char *name, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", dir, name);
}

ssize_t file_load(const char *path, void *out, size_t bytes)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    size_t done = 0;
    ssize_t n = 0;
    while (done < bytes && (n = read(fd, (char *)out + done, bytes - done)) > 0)
        done += (size_t)n;
    ssize_t result = n < 0 ? -errno : (ssize_t)done;
    close(fd);
    return result;
}

int file_write_all(int fd, const void *data, size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t n = write(fd, (const char *)data + done, bytes - done);
        if (n <= 0)
            return n < 0 ? -errno : -ENOSPC;
        done += (size_t)n;
    }
    return 0;
}

static int write_aside(const char *path, const void *data, size_t bytes)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int status = file_write_all(fd, data, bytes);
    if (status == 0 && fsync(fd) < 0)
        status = -errno;
    close(fd);
    return status;
}

int file_replace(const char *dir, const char *name, const void *data, size_t bytes)
{
    char path[PATH_MAX], aside[PATH_MAX];
    struct disk_call call;
    if (snprintf(aside, sizeof(aside), "%s/%s.new", dir, name) >= PATH_MAX)
        return -ENAMETOOLONG;
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    disk_call_begin(&call, path);
    int status = write_aside(aside, data, bytes);
    if (status == 0 && rename(aside, path) < 0)
        status = -errno;
    return disk_call_end(&call, status < 0 ? status : file_sync_dir(dir));
}

void file_drop_cache(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
}

void file_overwrite_in_place(int fd)
{
    int flags = 0;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0)
        ioctl(fd, FS_IOC_SETFLAGS, &(int){flags | FS_NOCOW_FL});
}

struct disk_space disk_space(const char *path)
{
    struct statfs disk;
    if (statfs(path, &disk) < 0)
        return (struct disk_space){0};
    /* What btrfs has free beyond f_bavail is for metadata, not for root's files. */
    bool has_reserve = geteuid() == 0 && (uint32_t)disk.f_type != BTRFS_SUPER_MAGIC;
    uint64_t free_blocks = has_reserve ? disk.f_bfree : disk.f_bavail;
    return (struct disk_space){.total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize,
                               .free_bytes = free_blocks * disk.f_frsize};
}

struct disk_space disk_space_unreserved(int fd)
{
    struct statvfs disk;
    if (fstatvfs(fd, &disk) < 0)
        return (struct disk_space){0};
    return (struct disk_space){.total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize,
                               .free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize};
}

void file_raise_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_max >= ENOUGH_DESCRIPTORS)
        return;
    report_warn(
        "the open file limit is only %ju: raise it to %d (ulimit -Hn, or LimitNOFILE= in systemd)",
        (uintmax_t)limit.rlim_max, ENOUGH_DESCRIPTORS);
}

void disk_update_space(const char *dir)
{
    struct statfs fs;
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC)
        (void)syncfs(fd);
    close(fd);
}

void disk_await_freed(const char *dir, uint64_t bytes)
{
    enum { PAUSE_US = 10 * 1000, PAUSES = 50 };
    uint64_t goal_bytes = disk_space(dir).free_bytes + bytes;
    disk_update_space(dir);
    for (int i = 0; i < PAUSES && disk_space(dir).free_bytes < goal_bytes; i++)
        clock_sleep_us(PAUSE_US);
}
