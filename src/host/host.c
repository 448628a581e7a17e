/* SPDX-License-Identifier: MIT */
#include "host/host.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/kcmp.h>
#include <linux/openat2.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/report.h"
#include "host/absolute.h"
#include "host/degraded.h"
#include "host/mount_calls.h"
#include "host/privileges.h"

/* After <sys/mount.h>: before glibc 2.36, the kernel's MS_* macros break its enums. */
#include <linux/fs.h>

/* ---- The data disk ---- */

static bool is_at_or_below(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    while (n > 0 && dir[n - 1] == '/')
        n--;
    return n > 0 && strncmp(path, dir, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

/* If the kernel does not say, it counts as mounted. */
static bool is_unmounted(const char *dir)
{
    struct statx st;
    if (statx(AT_FDCWD, dir, 0, 0, &st) < 0)
        return errno == ENOENT;
    return st.stx_attributes_mask & ~st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
}

int host_check_data_disk(const char *data_dir, char *why, size_t why_bytes)
{
    char identity[ABSOLUTE_BYTES + 16];
    snprintf(identity, sizeof(identity), "%s/identity", data_dir);
    FILE *fstab = access(identity, F_OK) == 0 ? NULL : setmntent("/etc/fstab", "re");
    if (!fstab)
        return 0;
    const struct mntent *entry;
    do
        entry = getmntent(fstab);
    while (entry && !(is_at_or_below(data_dir, entry->mnt_dir) && is_unmounted(entry->mnt_dir)));
    int status = entry ? -ENODEV : 0;
    if (entry)
        snprintf(why, why_bytes,
                 "the data directory %s is on %s, which is in /etc/fstab but not mounted: mount "
                 "it, or choose another -data directory",
                 data_dir, entry->mnt_dir);
    endmntent(fstab);
    return status;
}

/* ---- The mount point ---- */

static bool is_empty(DIR *dir)
{
    for (const struct dirent *entry; (entry = readdir(dir));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return false;
    return true;
}

/*
 * 1 if it changed the flag, 0 if that was set, or a negative errno. A directory with files in it is
 * left alone: it may be a mistyped /home, and the files have to be moved out.
 */
static int make_immutable(DIR *dir)
{
    int flags = 0;
    if (ioctl(dirfd(dir), FS_IOC_GETFLAGS, &flags) < 0)
        return -errno;
    if (flags & FS_IMMUTABLE_FL)
        return 0;
    if (!is_empty(dir))
        return -ENOTEMPTY;
    flags |= FS_IMMUTABLE_FL;
    return ioctl(dirfd(dir), FS_IOC_SETFLAGS, &flags) < 0 ? -errno : 1;
}

/* A clone of the parent's mount has nothing mounted on it. */
static DIR *open_covered(const char *mountpoint)
{
    char parent[ABSOLUTE_BYTES], path[ABSOLUTE_BYTES];
    const char *name = strrchr(mountpoint, '/') + 1;
    snprintf(parent, sizeof(parent), "%.*s", (int)(name - mountpoint), mountpoint);
    int clone = sys_open_tree(AT_FDCWD, parent, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (clone < 0)
        return NULL;
    snprintf(path, sizeof(path), "/proc/self/fd/%d/%s", clone, name);
    DIR *dir = opendir(path);
    const int error = errno;
    close(clone);
    errno = error;
    return dir;
}

void host_protect_mountpoint(const char *mountpoint, bool is_covered)
{
    DIR *dir = is_covered ? open_covered(mountpoint) : opendir(mountpoint);
    int status = dir ? make_immutable(dir) : -errno;
    if (dir)
        closedir(dir);
    if (status > 0)
        report_info("made the mount point %s immutable, so writes fail while it is not mounted; "
                    "chattr -i undoes that",
                    mountpoint);
    if (status < 0)
        degraded_set(FEATURE_MOUNTPOINT_PROTECTION,
                     "cannot make %s immutable: %s. Files written there while this node is down "
                     "are not replicated. %s, or start the node with -o protect=off",
                     mountpoint, strerror(-status),
                     status == -ENOTEMPTY ? "Stop the node and empty that directory"
                     : status == -EPERM   ? "Grant CAP_LINUX_IMMUTABLE"
                                          : "Choose a mount point where chattr +i works");
}

/* ---- The sandbox ---- */

/* FUSE names a caller by its ID in the daemon's PID namespace. */
static bool has_own_proc(void)
{
    char self[32] = "";
    return readlink("/proc/self", self, sizeof(self) - 1) > 0 && strtol(self, NULL, 10) == getpid();
}

/* A kernel that was built without it leaves an operator nothing to do. */
static bool is_kcmp_denied(void)
{
    return syscall(SYS_kcmp, getpid(), getpid(), KCMP_FILES, 0, 0) < 0 && errno != ENOSYS;
}

static void check_process_inspection(void)
{
    static const char effect[] = "inotify watchers can miss changes made on other nodes, and "
                                 "shared descriptors are not recognized";
    if (!has_own_proc())
        degraded_set(FEATURE_PROCESS_INSPECTION,
                     "/proc does not show this daemon's PID namespace, so %s. Mount its own /proc "
                     "and restart",
                     effect);
    else if (geteuid() == 0 && !privileges_have(CAP_SYS_PTRACE))
        degraded_set(FEATURE_PROCESS_INSPECTION,
                     "the daemon lacks CAP_SYS_PTRACE, so %s. Grant it (--cap-add SYS_PTRACE) and "
                     "restart",
                     effect);
    else if (is_kcmp_denied())
        degraded_set(FEATURE_PROCESS_INSPECTION,
                     "kcmp is denied, so after a lost lock other users of that file can get EIO. "
                     "Allow that system call and restart");
}

/* Remote changes are replayed with openat2, but only once there is a watcher: try it now. */
static void check_openat2(void)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC};
    int fd = (int)syscall(SYS_openat2, AT_FDCWD, "/", &how, sizeof(how));
    if (fd >= 0)
        close(fd);
    else
        degraded_set(FEATURE_REMOTE_INOTIFY,
                     "openat2 failed: %s. Allow that system call (systemd's RestrictSUIDSGID=yes "
                     "blocks it) and restart",
                     strerror(errno));
}

void host_check_sandbox(void)
{
    check_process_inspection();
    check_openat2();
}
