/* SPDX-License-Identifier: MIT */
#include "daemon/directory_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "disk/file.h"

enum {
    ANNOUNCEMENT_WAIT_US = 3 * 1000 * 1000,
    EXIT_WAIT_US = 60 * 1000 * 1000,
    POLL_US = 10 * 1000,
};

static bool is_exit_announced(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool announced = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    close(fd);
    return announced;
}

static int make_directories(const char *dir)
{
    char part[PATH_MAX];
    snprintf(part, sizeof(part), "%s", dir);
    for (char *slash = strchr(part + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(part, 0755) < 0 && errno != EEXIST)
            return -errno;
        *slash = '/';
    }
    return mkdir(part, 0700) < 0 && errno != EEXIST ? -errno : 0;
}

/*
 * The names that lead to a new directory are not durable yet, also if a keeper or `mkdir -p` has
 * made them: a power cut could lose all of it. A parent that cannot be read is left out.
 */
static void sync_parents(const char *dir)
{
    char path[PATH_MAX];
    struct stat own, parent;
    if (!realpath(dir, path) || stat(path, &own) < 0)
        return;
    for (char *slash; (slash = strrchr(path, '/'));) {
        *slash = '\0';
        const char *above = *path ? path : "/";
        if (stat(above, &parent) < 0 || parent.st_dev != own.st_dev)
            return;
        (void)file_sync_dir(above);
    }
}

int directory_lock_open(const char *path, char *why, size_t why_bytes)
{
    char file[PATH_MAX + sizeof("/lock")];
    snprintf(file, sizeof(file), "%s/lock", path);
    int status = make_directories(path);
    if (status == 0 && access(file, F_OK) < 0)
        sync_parents(path);
    int fd = status < 0 ? -1 : open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        return fd;
    status = status < 0 ? status : -errno;
    snprintf(why, why_bytes, "the data directory %s cannot be used: %s", path, strerror(-status));
    return status;
}

int directory_lock_take(int lock_fd, const char *path)
{
    uint64_t start_us = clock_mono_us();
    bool exiting = false;
    while (flock(lock_fd, LOCK_EX | LOCK_NB) < 0) {
        if (!exiting && is_exit_announced(path)) {
            exiting = true;
            report_info("waiting for the previous daemon of %s to exit", path);
        }
        if (clock_mono_us() - start_us > (exiting ? EXIT_WAIT_US : ANNOUNCEMENT_WAIT_US))
            return exiting ? -ETIMEDOUT : -EBUSY;
        usleep(POLL_US);
    }
    return 0;
}

void directory_lock_announce_exit(const char *path)
{
    struct flock lock = {.l_type = F_RDLCK};
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && fcntl(fd, F_OFD_SETLK, &lock) < 0)
        close(fd);
}
