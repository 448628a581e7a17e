/* SPDX-License-Identifier: MIT */
#include "ctl/mounts.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/escape.h"
#include "ctl/ctl.h"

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

const struct mount_entry *mounts_whole(dev_t device)
{
    const struct mount_entry *best = NULL;
    for (const struct mount_entry *m = mounts_first(); m; m = m->next)
        if (m->device == device && !m->root[0] && (!best || (best->read_only && !m->read_only)) &&
            mounts_containing(m->dir) == m)
            best = m;
    return best;
}
