/* SPDX-License-Identifier: MIT */
/*
 * find.c - chooses the node: the one that -m names, else the one that contains the command's path
 * or the working directory, else the only one. Bind mounts count as their node (mounts.h). -m may
 * also name the data directory of a -nomount node, which has a .status file too.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "access/mounts.h"
#include "base/overdue.h"
#include "base/text.h"
#include "ctl/ctl.h"
#include "ctl/paths.h"
#include "host/mountinfo.h"

enum { LIST_BYTES = 8192 };

static int only_a_part(const struct mount_entry *m)
{
    return ctl_fail(CTL_NO_MOUNT,
                    "%s shows only the part %s of a raftfs, whose root is not mounted here or was "
                    "restarted: bind-mount the whole mount point too, or run this on the host",
                    m->dir, m->root);
}

static bool is_data_directory(const char *dir)
{
    char path[CTL_PATH_BYTES + 16];
    snprintf(path, sizeof(path), "%s/store.db", dir);
    return access(path, F_OK) == 0;
}

/* Keys would be relative to the root all the same, so a part of the tree is not accepted. */
static int not_a_root(const char *dir)
{
    char path[CTL_PATH_BYTES];
    const struct mount_entry *m = realpath(dir, path) ? mounts_containing(path) : NULL;
    if (!m && is_data_directory(dir))
        return ctl_fail(CTL_NO_MOUNT,
                        "%s is the data directory of a node that is stopped or has a mount: start "
                        "it, or give its mount point with -m",
                        dir);
    if (!m)
        return ctl_fail(CTL_NO_MOUNT, "no raftfs is mounted at %s", dir);
    const struct mount_entry *whole = mounts_whole(m->device);
    if (!whole)
        return only_a_part(m);
    return ctl_fail(CTL_NO_MOUNT, "no raftfs is mounted at %s, which is a part of one: use -m %s",
                    dir, whole->dir);
}

static uint64_t report_silence(const void *arg, uint64_t waited_ms)
{
    const struct ctl *ctl = arg;
    const uint64_t limit_ms = ctl->timeout_s < 0 ? 0 : (uint64_t)(ctl->timeout_s * 1000);
    const bool gives_up = ctl->timeout_s >= 0 && waited_ms >= limit_ms;
    ctl_fail(CTL_NO_MOUNT,
             "%s does not answer%s. If its daemon has exited, the mount lingers: start the daemon "
             "again, or end the mount with umount -f",
             ctl->mount, gives_up ? "" : "; still waiting");
    if (gives_up)
        _exit(CTL_NO_MOUNT);
    return limit_ms ? limit_ms - waited_ms : 0;
}

static int use(struct ctl *ctl, const char *dir)
{
    struct statfs filesystem;
    struct overdue overdue;
    snprintf(ctl->mount, sizeof(ctl->mount), "%s", dir);
    overdue_begin(&overdue, report_silence, ctl);
    int fd = ctl_open(ctl, ".status", O_RDONLY);
    overdue_end(&overdue);
    if (fd >= 0) {
        ctl->is_data_dir = fstatfs(fd, &filesystem) == 0 && filesystem.f_type != FUSE_SUPER_MAGIC;
        close(fd);
        return CTL_DONE;
    }
    if (errno == ENOENT || errno == ENOTDIR)
        return not_a_root(dir);
    if (errno == ENOTCONN || errno == ECONNABORTED)
        return ctl_fail(CTL_NO_MOUNT, "the daemon of %s has exited: start it again", dir);
    return ctl_fail(CTL_NO_MOUNT, "%s: %s", dir, strerror(errno));
}

static int use_the_only_one(struct ctl *ctl)
{
    static char choices[LIST_BYTES];
    struct text list = {.out = choices, .bytes = sizeof(choices)};
    const struct mount_entry *last = NULL, *denied = NULL;
    int count = 0;
    for (const struct mount_entry *m = mounts_first(); m; m = m->next) {
        if (mounts_whole(m->device) != m)
            continue;
        if (m->is_denied) { /* or any user could break root's scripts by mounting one */
            denied = m;
            continue;
        }
        text_add(&list, "    -m %s\n", paths_quoted(m->dir));
        last = m;
        count++;
    }
    if (count > 1) {
        ctl_fail(CTL_NO_MOUNT, "several raftfs are mounted here; choose one:");
        fputs(choices, stderr);
        return CTL_NO_MOUNT;
    }
    if (last || denied)
        return use(ctl, (last ? last : denied)->dir);
    if (mounts_first())
        return only_a_part(mounts_first());
    return ctl_fail(
        CTL_NO_MOUNT,
        "no raftfs is mounted here; for a -nomount node, give its data directory with -m");
}

int ctl_find_mount(struct ctl *ctl)
{
    if (ctl->given)
        return use(ctl, ctl->given);
    const struct mount_entry *here = key_path_find_mount(ctl->near, ctl->origin);
    if (!here)
        return use_the_only_one(ctl);
    const struct mount_entry *whole = here->root[0] ? mounts_whole(here->device) : here;
    return whole ? use(ctl, whole->dir) : only_a_part(here);
}

int ctl_open(const struct ctl *ctl, const char *name, int flags)
{
    char path[CTL_PATH_BYTES + 32];
    snprintf(path, sizeof(path), "%s/%s", ctl->mount, name);
    return open(path, flags | O_CLOEXEC);
}
