/* SPDX-License-Identifier: MIT */
#include "disk/disk_error.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* btrfs counts no inodes. XFS makes them from free blocks, so it has none left once it is full. */
static bool lacks_inodes(const char *dir)
{
    struct statvfs disk;
    return statvfs(dir, &disk) == 0 && disk.f_files > 0 && disk.f_favail == 0 && disk.f_bavail > 0;
}

int disk_error_refine(int status, const char *dir)
{
    return status == -ENOSPC && lacks_inodes(dir) ? -DISK_NO_INODES : status;
}

int disk_error_probe(const char *dir)
{
    int fd = open(dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (fd >= 0) {
        close(fd);
        return 0;
    }
    int status = disk_error_refine(-errno, dir);
    bool has_remedy = status == -EMFILE || status == -ENFILE || status == -EDQUOT ||
                      status == -EROFS || status == -EACCES || status == -EPERM ||
                      status == -DISK_NO_INODES;
    return has_remedy ? status : 0;
}

const char *disk_error_remedy(int status)
{
    switch (status) {
    case -ENOSPC:
        return "free up space";
    case -EMFILE:
        return "raise its limit of open files (LimitNOFILE, ulimit -n)";
    case -ENFILE:
        return "raise the machine's limit of open files (fs.file-max)";
    case -EDQUOT:
        return "raise the disk quota of its user, or delete files of that user";
    case -EACCES:
    case -EPERM:
        return "let its user write to the data directory and all in it (see ls -l, lsattr)";
    case -EROFS:
        return "look for the cause in the kernel log, then stop it and repair the filesystem";
    default:
        return "check its disk";
    }
}

struct disk_error disk_error_of(int status)
{
    if (status == -DISK_NO_INODES)
        return (struct disk_error){"No free inodes", "delete other files on its disk (see df -i)"};
    if (status == 0 || status == -ENOSPC)
        return (struct disk_error){0};
    return (struct disk_error){strerror(-status), disk_error_remedy(status)};
}
