/* SPDX-License-Identifier: MIT */
#include "access/key_path.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"

/* ---- Text ---- */

bool key_path_starts_with_dot(const char *path)
{
    return mounts_is_beneath(path, ".") || mounts_is_beneath(path, "..");
}

static bool goes_up(const char *path)
{
    for (; (path = strchr(path, '/')); path++)
        if (mounts_is_beneath(path + 1, ".."))
            return true;
    return false;
}

/* Drops empty names, . and .. in place, and the leading slash. */
static char *normalize(char *path)
{
    char *end = path;
    for (const char *name = path, *next; *name; name = next) {
        size_t bytes = strcspn(name, "/");
        next = name + bytes + (name[bytes] == '/');
        if (mounts_is_beneath(name, "..")) {
            while (end > path && *--end != '/')
                continue;
        } else if (bytes && !mounts_is_beneath(name, ".")) {
            if (end > path)
                *end++ = '/';
            end = (char *)memmove(end, name, bytes) + bytes;
        }
    }
    *end = '\0';
    return path;
}

/* ---- Mounts ---- */

static char *key_in(const struct mount_entry *mount, const char *path)
{
    const char *rest = path + strlen(mount->dir);
    size_t bytes = strlen(mount->root) + strlen(rest) + 1;
    char *key = memory_alloc(bytes);
    snprintf(key, bytes, "%s%s", mount->root, rest);
    if (*key == '/')
        memmove(key, key + 1, bytes - 1);
    return key;
}

static bool is_of_node(const char *root, const struct mount_entry *mount)
{
    struct statx x;
    return mount && statx(AT_FDCWD, root, AT_STATX_DONT_SYNC, STATX_INO, &x) == 0 &&
           makedev(x.stx_dev_major, x.stx_dev_minor) == mount->device;
}

char *key_path_at(const char *root, const char *path)
{
    const struct mount_entry *mount = mounts_containing(path);
    return is_of_node(root, mount) ? key_in(mount, path) : NULL;
}

/* Also one that was removed, as by the rm -r that is to be undone. */
static bool get_working_directory(char dir[PATH_MAX])
{
    static const char mark[] = " (deleted)";
    const ssize_t mark_bytes = sizeof(mark) - 1;
    if (getcwd(dir, PATH_MAX))
        return true;
    ssize_t bytes = readlink("/proc/self/cwd", dir, PATH_MAX - 1) - mark_bytes;
    if (bytes <= 0 || memcmp(dir + bytes, mark, mark_bytes) != 0)
        return false;
    dir[bytes] = '\0';
    return true;
}

/* Fills in `shell_path` and `mount`. False: the path cannot be made absolute. */
static bool follow(const char *argument, bool by_text, struct key_path *out)
{
    char dir[PATH_MAX] = "", path[PATH_MAX];
    out->mount = NULL;
    if ((*argument != '/' && !get_working_directory(dir)) ||
        snprintf(path, sizeof(path), "%s/%s", dir, argument) >= PATH_MAX)
        return false;
    if (by_text)
        normalize(path + 1);
    out->mount = mounts_resolve(path, out->shell_path);
    return true;
}

static const struct mount_entry *mount_of_working_directory(char dir[PATH_MAX])
{
    return get_working_directory(dir) ? mounts_containing(dir) : NULL;
}

const struct mount_entry *key_path_find_mount(const char *argument, enum key_origin origin)
{
    char dir[PATH_MAX];
    struct key_path path = {0};
    const struct mount_entry *here = mount_of_working_directory(dir);
    if (argument && origin == KEY_FROM_WORKING_DIRECTORY)
        follow(argument, true, &path);
    if (argument && !path.mount && (*argument == '/' || !here))
        follow(argument, false, &path);
    return path.mount ? path.mount : here;
}

/* ---- The rules ---- */

static void set(struct key_path *out, enum key_reading reading, char *key)
{
    out->reading = reading;
    out->key = key;
}

static void resolve_absolute(const char *root, const char *argument, struct key_path *out)
{
    size_t bytes = strlen(root);
    while (bytes > 0 && root[bytes - 1] == '/')
        bytes--;
    follow(argument, false, out);
    if (is_of_node(root, out->mount))
        set(out, KEY_PLAIN, key_in(out->mount, out->shell_path));
    /* A mount of another namespace, under /proc/PID/root, is not in our mountinfo. */
    else if (strncmp(argument, root, bytes) == 0 && argument[bytes] == '/')
        set(out, KEY_PLAIN, memory_strdup(argument + bytes + 1));
    else if (out->mount)
        set(out, KEY_OTHER_MOUNT, NULL);
    else
        set(out, KEY_ROOTED, memory_strdup(argument));
}

/* The working directory is outside every mount. */
static void resolve_from_outside(const char *root, const char *argument, struct key_path *out)
{
    if (*argument)
        follow(argument, false, out);
    if (!out->mount)
        set(out, KEY_PLAIN, memory_strdup(argument));
    else if (is_of_node(root, out->mount))
        set(out, KEY_AS_SHELL, key_in(out->mount, out->shell_path));
    else if (key_path_starts_with_dot(argument))
        set(out, KEY_OTHER_MOUNT, NULL);
    else
        set(out, KEY_AMBIGUOUS, memory_strdup(argument));
}

static void resolve_from_root(const char *root, const char *argument, struct key_path *out)
{
    char dir[PATH_MAX];
    const struct mount_entry *here = mount_of_working_directory(dir);
    if (!here) {
        resolve_from_outside(root, argument, out);
    } else if (!*argument || (!*here->root && strcmp(dir, here->dir) == 0)) {
        set(out, KEY_PLAIN, memory_strdup(argument));
    } else {
        struct text shell = {.out = out->shell_path, .bytes = sizeof(out->shell_path)};
        text_add(&shell, "%s/%s", dir, argument);
        out->mount = here;
        if (key_path_starts_with_dot(argument))
            set(out, KEY_DOTTED, normalize(key_in(here, out->shell_path)));
        else
            set(out, KEY_AMBIGUOUS, memory_strdup(argument));
    }
}

/*
 * A relative path may lead into another member's mount than `root`. One that leads into none is a
 * key; but . and .. never stand for the whole tree.
 */
static void resolve_from_working_directory(const char *root, const char *argument,
                                           struct key_path *out)
{
    bool is_absolute = *argument == '/';
    if (!follow(argument, true, out))
        set(out, KEY_UNKNOWN, NULL);
    else if (out->mount && (!is_absolute || is_of_node(root, out->mount)))
        set(out, KEY_PLAIN, key_in(out->mount, out->shell_path));
    else if (is_absolute)
        resolve_absolute(root, argument, out);
    else if (key_path_starts_with_dot(argument) || goes_up(argument))
        set(out, KEY_OUTSIDE, NULL);
    else
        set(out, KEY_PLAIN, memory_strdup(argument));
    if (out->key)
        normalize(out->key);
}

void key_path_resolve(const char *root, const char *argument, enum key_origin origin,
                      struct key_path *out)
{
    *out = (struct key_path){0};
    if (origin == KEY_FROM_WORKING_DIRECTORY)
        resolve_from_working_directory(root, argument, out);
    else if (*argument == '/')
        resolve_absolute(root, argument, out);
    else
        resolve_from_root(root, argument, out);
}
