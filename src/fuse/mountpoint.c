/* SPDX-License-Identifier: MIT */
/*
 * mountpoint.c - the directory beneath a mount.
 *
 * A daemon that died leaves its mount behind, and everything there gives ENOTCONN. statfs(2) is
 * what tells: stat(2) may succeed on attributes that the kernel has cached. Root detaches with
 * umount2(2), others with fusermount3.
 */
#include "fuse/mountpoint.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/overdue.h"
#include "base/report.h"
#include "fuse/mount_types.h"
#include "host/mount_calls.h"
#include "host/mountinfo.h"

enum { MAX_STACKED = 16, LINE_BYTES = 8192, PATH_BYTES = 4096 };

extern char **environ;

static int wait_for(pid_t child)
{
    int status;
    while (waitpid(child, &status, 0) < 0)
        if (errno != EINTR)
            return -errno;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : -EPERM;
}

static int detach_as_user(const char *mountpoint)
{
    char command[] = "fusermount3", unmount[] = "-uzq", end[] = "--";
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "%s", mountpoint);
    char *argv[] = {command, unmount, end, path, NULL};
    pid_t child;
    int status = posix_spawnp(&child, command, NULL, NULL, argv, environ);
    return status ? -status : wait_for(child);
}

int mountpoint_detach(const char *mountpoint)
{
    if (umount2(mountpoint, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
        return 0;
    return errno == EPERM ? detach_as_user(mountpoint) : -errno;
}

/* ---- Before mounting ---- */

/* Of several that lie upon each other, the last line is the one on top. */
dev_t mountpoint_device(const char *mountpoint)
{
    struct mountinfo mounts;
    dev_t device = 0;
    for (mountinfo_open(&mounts); mountinfo_next(&mounts);)
        if (strcmp(mounts.dir, mountpoint) == 0)
            device = mounts.device;
    mountinfo_close(&mounts);
    return device;
}

static int fail(int status, char why[MOUNT_WHY_BYTES], const char *mountpoint, const char *what)
{
    snprintf(why, MOUNT_WHY_BYTES, "the mount point %s %s", mountpoint, what);
    return status;
}

static uint64_t report_silence(const void *mountpoint, uint64_t waited_ms)
{
    (void)waited_ms;
    report_warn("waiting for the raftfs at %s, which does not answer. If it lingers for another "
                "data directory, start this node with that -data, or end it with umount -f",
                (const char *)mountpoint);
    return 0;
}

/* ECONNABORTED: its daemon has died while it was asked. */
static bool is_dead(const char *mountpoint)
{
    struct statfs statfs_now;
    struct overdue overdue;
    overdue_begin(&overdue, report_silence, mountpoint);
    const int status = statfs(mountpoint, &statfs_now);
    overdue_end(&overdue);
    return status < 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

/* Several dead mounts may lie upon each other. */
static int detach_dead(const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    int status = 0;
    for (int i = 0; i < MAX_STACKED && status == 0; i++) {
        if (!is_dead(mountpoint))
            return 0;
        status = mountpoint_detach(mountpoint);
    }
    return fail(status ? status : -EBUSY, why, mountpoint,
                "was left behind by a daemon that died, and cannot be detached: run "
                "fusermount3 -uz on it, or umount -l as root");
}

/* Often they were written while the node was down, by a program that took them for replicated. */
static void warn_of_hidden_files(const char *mountpoint)
{
    DIR *dir = opendir(mountpoint);
    if (!dir)
        return;
    const struct dirent *entry;
    do
        entry = readdir(dir);
    while (entry && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0));
    if (entry)
        report_warn("mount point %s is not empty: the mount hides its files, such as '%s', and "
                    "they are not replicated. Stop this node and move them elsewhere",
                    mountpoint, entry->d_name);
    closedir(dir);
}

int mountpoint_check(const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    struct stat stat_now;
    if (mountpoint_device(mountpoint))
        return 0;
    if (stat(mountpoint, &stat_now) < 0) {
        const int status = -errno;
        if (status == -ENOENT)
            return fail(status, why, mountpoint,
                        "does not exist: make it with mkdir -p; for commands such as status, use "
                        "raftfsctl");
        return fail(status, why, mountpoint, strerror(-status));
    }
    if (!S_ISDIR(stat_now.st_mode))
        return fail(-ENOTDIR, why, mountpoint, "is not a directory: choose one, or make it");
    return 0;
}

int mountpoint_prepare(const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    int status = detach_dead(mountpoint, why);
    if (status == 0)
        status = mountpoint_check(mountpoint, why);
    if (status < 0)
        return status;
    if (mountpoint_device(mountpoint))
        return fail(-EBUSY, why, mountpoint,
                    "has a raftfs mounted already: choose another, or umount that one first");
    warn_of_hidden_files(mountpoint);
    return 0;
}

/* ---- After mounting ---- */

int mountpoint_set_read_only(const char *mountpoint, bool read_only)
{
    struct mountinfo mounts;
    bool is_so = false;
    for (mountinfo_open(&mounts); mountinfo_next(&mounts);)
        if (strcmp(mounts.dir, mountpoint) == 0)
            is_so = mounts.read_only == read_only;
    mountinfo_close(&mounts);
    struct mount_attr attr = {.attr_set = read_only ? MOUNT_ATTR_RDONLY : 0,
                              .attr_clr = read_only ? 0 : MOUNT_ATTR_RDONLY};
    return is_so || sys_mount_setattr(AT_FDCWD, mountpoint, 0, &attr, sizeof(attr)) == 0 ? 0
                                                                                         : -errno;
}

void mountpoint_look_up_special(const char *mountpoint)
{
    static const char *const names[] = {".status", ".leader", ".raft", ".raft/local",
                                        ".raft/members"};
    enum { NAMES = sizeof(names) / sizeof(names[0]) };
    static char paths[NAMES][PATH_BYTES + 16];
    for (int i = 0; i < NAMES; i++)
        snprintf(paths[i], sizeof(paths[i]), "%s/%s", mountpoint, names[i]);
    pid_t child = fork();
    if (child == 0) { /* of a process with threads: system calls only */
        struct stat stat_now;
        /* With FUSE's descriptor the connection would outlive the daemon, and this wait with it. */
        if (close_range(3, ~0u, 0) < 0)
            _exit(1);
        for (int i = 0; i < NAMES; i++)
            if (stat(paths[i], &stat_now) < 0)
                _exit(1);
        _exit(0);
    }
    if (child > 0)
        wait_for(child);
}
