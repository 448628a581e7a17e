/* SPDX-License-Identifier: MIT */
/*
 * find.c - chooses the mount: the one that -m names, else the one that contains the lock file or
 * the working directory, else the only one. -m may also name the data directory of a -nomount node,
 * which has a .status file too.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "ctl/ctl.h"

enum { LIST_BYTES = 8192, SILENT_S = 60 };

struct found {
    int count;
    char last[CTL_PATH_BYTES];
    char here[CTL_PATH_BYTES]; /* the innermost mount that contains `near`, or "" */
    char list[LIST_BYTES];     /* " -m DIR" for each */
};

bool ctl_is_beneath(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    return strncmp(path, dir, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

static void add(struct found *f, const char *dir, const char *near)
{
    char item[CTL_PATH_BYTES + 8];
    snprintf(item, sizeof(item), "\n    -m %s", dir);
    if (strcmp(f->last, dir) == 0) /* mounted over a dead mount */
        return;
    f->count++;
    snprintf(f->last, sizeof(f->last), "%s", dir);
    if (ctl_is_beneath(near, dir) && strlen(dir) >= strlen(f->here))
        snprintf(f->here, sizeof(f->here), "%s", dir);
    size_t used = strlen(f->list);
    snprintf(f->list + used, sizeof(f->list) - used, "%s", item);
}

/* `near`: a path inside the intended mount, or NULL. */
static void find_all(struct found *f, const char *near)
{
    char working_dir[CTL_PATH_BYTES], line[2 * CTL_PATH_BYTES];
    struct mntent entry;
    if (!near)
        near = getcwd(working_dir, sizeof(working_dir)) ? working_dir : "";
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    while (mounts && getmntent_r(mounts, &entry, line, sizeof(line)))
        if (strcmp(entry.mnt_type, "fuse.raftfs") == 0)
            add(f, entry.mnt_dir, near);
    if (mounts)
        endmntent(mounts);
}

/* A running -nomount node rewrites its .status every 15 seconds. */
static bool was_left_behind(int fd)
{
    struct statfs filesystem;
    struct stat st;
    return fstatfs(fd, &filesystem) == 0 && filesystem.f_type != FUSE_SUPER_MAGIC &&
           fstat(fd, &st) == 0 && time(NULL) > st.st_mtime + SILENT_S;
}

static int check(const struct ctl *ctl)
{
    int fd = ctl_open(ctl, ".status", O_RDONLY);
    if (fd >= 0) {
        bool silent = was_left_behind(fd);
        close(fd);
        return silent ? ctl_fail(CTL_NO_MOUNT,
                                 "the daemon of %s has exited, or its disk is stalled", ctl->mount)
                      : CTL_DONE;
    }
    if (errno == ENOENT || errno == ENOTDIR)
        return ctl_fail(CTL_NO_MOUNT, "no raftfs is mounted at %s", ctl->mount);
    if (errno == ENOTCONN)
        return ctl_fail(CTL_NO_MOUNT, "the daemon of %s has exited: start it again", ctl->mount);
    return ctl_fail(CTL_NO_MOUNT, "%s: %s", ctl->mount, strerror(errno));
}

int ctl_find_mount(struct ctl *ctl)
{
    static struct found found;
    if (ctl->given) {
        snprintf(ctl->mount, sizeof(ctl->mount), "%s", ctl->given);
        return check(ctl);
    }
    find_all(&found, ctl->near);
    if (found.count == 0)
        return ctl_fail(
            CTL_NO_MOUNT,
            "no raftfs is mounted here; for a -nomount node, give its data directory with -m");
    if (found.count > 1 && !found.here[0])
        return ctl_fail(CTL_NO_MOUNT, "several raftfs are mounted here; choose one:%s", found.list);
    snprintf(ctl->mount, sizeof(ctl->mount), "%s", found.here[0] ? found.here : found.last);
    return check(ctl);
}

int ctl_open(const struct ctl *ctl, const char *name, int flags)
{
    char path[CTL_PATH_BYTES + 32];
    snprintf(path, sizeof(path), "%s/%s", ctl->mount, name);
    return open(path, flags | O_CLOEXEC);
}
