/* SPDX-License-Identifier: MIT */
#include "ctl/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/ctl.h"

enum { MOST_LINKS = 40 }; /* as in Linux */

/* Of a line, before its optional fields. */
enum field { ID, PARENT, DEVICE, ROOT, DIRECTORY, OPTIONS, FIELDS };

static char *decode(char *field)
{
    size_t bytes = strlen(field);
    escape_decode(field, &bytes);
    field[bytes] = '\0';
    return field;
}

/* The entry points into the line. False: it is not a raftfs. */
static bool parse(char *line, struct mount_entry *m)
{
    char *fields[FIELDS], *end;
    if (!strstr(line, " - fuse.raftfs "))
        return false;
    for (enum field f = ID; f < FIELDS; f++)
        if (!(fields[f] = strsep(&line, " ")))
            return false;
    unsigned long major = strtoul(fields[DEVICE], &end, 10);
    *m = (struct mount_entry){.device = makedev(major, strtoul(end + 1, NULL, 10)),
                              .read_only = strncmp(fields[OPTIONS], "ro", 2) == 0,
                              .dir = decode(fields[DIRECTORY]),
                              .root = strcmp(fields[ROOT], "/") == 0 ? "" : decode(fields[ROOT])};
    return true;
}

static bool is_hidden(const struct mount_entry *m)
{
    struct statx x;
    return statx(AT_FDCWD, m->dir, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &x) == 0 &&
           makedev(x.stx_dev_major, x.stx_dev_minor) != m->device;
}

/* The line is stored after the entry. */
static struct mount_entry *new_entry(const char *line)
{
    size_t bytes = strlen(line) + 1;
    struct mount_entry *m = malloc(sizeof(*m) + bytes);
    if (!m)
        exit(ctl_fail(CTL_FAILED, "out of memory"));
    if (parse(memcpy(m + 1, line, bytes), m) && !is_hidden(m))
        return m;
    free(m);
    return NULL;
}

const struct mount_entry *mounts_first(void)
{
    static const struct mount_entry *first;
    if (first)
        return first;
    const struct mount_entry **end = &first;
    char *line = NULL;
    size_t capacity = 0;
    FILE *file = fopen("/proc/self/mountinfo", "re");
    while (file && getline(&line, &capacity, file) > 0) {
        struct mount_entry *m = new_entry(line);
        if (m) {
            *end = m;
            end = &m->next;
        }
    }
    free(line);
    if (file)
        fclose(file);
    return first;
}

const struct mount_entry *mounts_containing(const char *path)
{
    const struct mount_entry *best = NULL;
    for (const struct mount_entry *m = mounts_first(); m; m = m->next)
        if (ctl_is_beneath(path, m->dir) && (!best || strlen(m->dir) >= strlen(best->dir)))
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
    if (ctl_is_beneath(name, ".."))
        go_up(dir);
    else if (bytes && !ctl_is_beneath(name, ".") &&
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
