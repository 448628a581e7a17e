/* SPDX-License-Identifier: MIT */
/*
 * key_paths.c - which key an argument means. A key is relative to the root of the tree, wherever
 * the working directory is. An absolute path inside a mount stands for its key, also in a bind
 * mount of a subdirectory, or behind a local symbolic link. Inside a mount, paths are taken by
 * their text, since it may hang.
 */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/array.h"
#include "ctl/ctl.h"
#include "ctl/mounts.h"

static struct array keys; /* pointers to those that were made; they live until the exit */

static char *key_in(const struct mount_entry *mount, const char *path)
{
    const char *rest = path + strlen(mount->dir);
    size_t bytes = strlen(mount->root) + strlen(rest) + 1;
    char *key = memory_alloc(bytes);
    array_append(&keys, &key, sizeof(key));
    snprintf(key, bytes, "%s%s", mount->root, rest);
    return key + (*key == '/');
}

static bool is_chosen(const struct ctl *ctl, const struct mount_entry *mount)
{
    struct statx x;
    return statx(AT_FDCWD, ctl->mount, AT_STATX_DONT_SYNC, STATX_INO, &x) == 0 &&
           makedev(x.stx_dev_major, x.stx_dev_minor) == mount->device;
}

bool ctl_starts_with_dot(const char *path)
{
    return ctl_is_beneath(path, ".") || ctl_is_beneath(path, "..");
}

/* The key that was probably meant is `dir`/`rest`. */
static int refuse_relative(const char *path, const char *dir, const char *rest)
{
    return ctl_fail(CTL_USAGE,
                    "%s: keys are relative to the root of the mount, not to the working "
                    "directory; did you mean %s%s%s?",
                    path, dir, !*dir == !*rest ? "/" : "", rest);
}

/* From a working directory outside the mounts, as in ./mnt/node1/key. */
static int check_from_outside(const char *dir, const char *path)
{
    char joined[PATH_MAX], resolved[PATH_MAX];
    bool fits = snprintf(joined, sizeof(joined), "%s/%s", dir, path) < PATH_MAX;
    const struct mount_entry *mount = fits ? mounts_resolve(joined, resolved) : NULL;
    return mount ? refuse_relative(path, key_in(mount, resolved), "") : CTL_DONE;
}

int ctl_check_relative(const char *path)
{
    char dir[CTL_PATH_BYTES];
    if (!ctl_starts_with_dot(path) || !getcwd(dir, sizeof(dir)))
        return CTL_DONE;
    const struct mount_entry *mount = mounts_containing(dir);
    if (!mount)
        return check_from_outside(dir, path);
    char *key = key_in(mount, dir);
    if (!*key)
        return CTL_DONE;
    const char *rest = path;
    for (; ctl_starts_with_dot(rest); rest += strspn(rest, "/")) {
        char *slash = strrchr(key, '/');
        if (rest[1] == '.')
            *(slash ? slash : key) = '\0';
        rest += strspn(rest, ".");
    }
    return refuse_relative(path, key, rest);
}

int ctl_to_key(const struct ctl *ctl, char **path)
{
    size_t bytes = strlen(ctl->mount);
    while (bytes > 0 && ctl->mount[bytes - 1] == '/')
        bytes--;
    if (**path != '/')
        return ctl_check_relative(*path);
    if (strncmp(*path, ctl->mount, bytes) == 0 && (*path)[bytes] == '/') {
        *path += bytes + 1;
        return CTL_DONE;
    }
    char resolved[PATH_MAX];
    const struct mount_entry *mount = mounts_resolve(*path, resolved);
    if (mount && !is_chosen(ctl, mount))
        return ctl_fail(CTL_USAGE, "%s is in the mount %s, not in %s; name keys of one mount",
                        *path, mount->dir, ctl->mount);
    if (mount)
        *path = key_in(mount, resolved);
    return CTL_DONE;
}

const char *ctl_key_at(const struct ctl *ctl, const char *path)
{
    const struct mount_entry *mount = mounts_containing(path);
    return mount && is_chosen(ctl, mount) ? key_in(mount, path) : NULL;
}
