/* SPDX-License-Identifier: MIT */
#include "access/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "host/mountinfo.h"

enum { MOST_LINKS = 40 }; /* as in Linux */

static bool is_hidden(const struct mountinfo *m)
{
    struct statx x;
    return statx(AT_FDCWD, m->dir, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &x) == 0 &&
           makedev(x.stx_dev_major, x.stx_dev_minor) != m->device;
}

/* The kernel tells anyone the device, but an attribute only to those who may use the mount. */
static bool is_denied(const struct mountinfo *m)
{
    struct statx x;
    return statx(AT_FDCWD, m->dir, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_TYPE, &x) < 0 &&
           errno == EACCES;
}

const struct mount_entry *mounts_first(void)
{
    static const struct mount_entry *first;
    if (first)
        return first;
    const struct mount_entry **end = &first;
    struct mountinfo all;
    for (mountinfo_open(&all); mountinfo_next(&all);) {
        if (is_hidden(&all))
            continue;
        struct mount_entry *m = memory_alloc(sizeof(*m));
        *m = (struct mount_entry){.device = all.device,
                                  .read_only = all.read_only,
                                  .is_denied = is_denied(&all),
                                  .dir = memory_strdup(all.dir),
                                  .root = memory_strdup(all.root)};
        *end = m;
        end = &m->next;
    }
    mountinfo_close(&all);
    return first;
}

bool mounts_is_beneath(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    return strncmp(path, dir, n) == 0 && (path[n] == '/' || path[n] == '\0');
}

const struct mount_entry *mounts_containing(const char *path)
{
    const struct mount_entry *best = NULL;
    for (const struct mount_entry *m = mounts_first(); m; m = m->next)
        if (mounts_is_beneath(path, m->dir) && (!best || strlen(m->dir) >= strlen(best->dir)))
            best = m;
    return best;
}

static bool append(char path[PATH_MAX], const char *more, size_t bytes)
{
    size_t used = strlen(path);
    if (used + bytes >= PATH_MAX)
        return false;
    memcpy(path + used, more, bytes);
    path[used + bytes] = '\0';
    return true;
}

static void go_up(char *dir)
{
    char *slash = strrchr(dir, '/');
    *(slash ? slash : dir) = '\0';
}

/* Moves the first name of `rest` to `dir`, which is "" for the root. */
static bool descend(char dir[PATH_MAX], char *rest)
{
    const char *name = rest + strspn(rest, "/");
    size_t bytes = strcspn(name, "/");
    if (mounts_is_beneath(name, ".."))
        go_up(dir);
    else if (bytes && !mounts_is_beneath(name, ".") &&
             !(append(dir, "/", 1) && append(dir, name, bytes)))
        return false;
    memmove(rest, name + bytes, strlen(name + bytes) + 1);
    return true;
}

const struct mount_entry *mounts_resolve(const char *path, char out[PATH_MAX])
{
    char rest[PATH_MAX] = "", target[PATH_MAX];
    out[0] = '\0';
    if (!append(rest, path, strlen(path)))
        return NULL;
    for (int links = 0; *rest && links <= MOST_LINKS && descend(out, rest);) {
        if (mounts_containing(out))
            return append(out, rest, strlen(rest)) ? mounts_containing(out) : NULL;
        ssize_t bytes = readlink(*out ? out : "/", target, sizeof(target) - 1);
        if (bytes < 0 && errno == EINVAL)
            continue;
        if (bytes < 0)
            return NULL;
        while (bytes > 1 && target[bytes - 1] == '/')
            bytes--;
        target[bytes] = '\0';
        if (!append(target, rest, strlen(rest)))
            return NULL;
        memcpy(rest, target, strlen(target) + 1);
        if (*target == '/')
            out[0] = '\0';
        go_up(out);
        links++;
    }
    return NULL;
}

const struct mount_entry *mounts_whole(dev_t device)
{
    const struct mount_entry *best = NULL;
    for (const struct mount_entry *m = mounts_first(); m; m = m->next)
        if (m->device == device && !m->root[0] && (!best || (best->read_only && !m->read_only)) &&
            mounts_containing(m->dir) == m)
            best = m;
    return best;
}
