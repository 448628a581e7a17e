/* SPDX-License-Identifier: MIT */
#include "host/mountinfo.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/escape.h"

/* Of a line, before its optional fields. */
enum field { ID, PARENT, DEVICE, ROOT, DIRECTORY, OPTIONS, FIELDS };

int mountinfo_open(struct mountinfo *m)
{
    *m = (struct mountinfo){.file = fopen(MOUNTINFO_PATH, "re")};
    return m->file ? 0 : -errno;
}

static char *decode(char *field)
{
    escape_decode_string(field);
    return field;
}

/* The kernel marks a directory that was removed, or whose name it has dropped from its cache. */
static const char *root_of(char *field)
{
    char *mark = strstr(field, "//deleted");
    if (mark)
        *mark = '\0';
    return strcmp(field, "/") == 0 ? "" : decode(field);
}

static bool is_raftfs(const char *line)
{
    static const char type[] = " - fuse.raftfs ";
    const char *separator = strstr(line, " - ");
    return separator && strncmp(separator, type, strlen(type)) == 0;
}

static bool parse(struct mountinfo *m)
{
    char *fields[FIELDS], *line = m->line, *end;
    for (enum field f = ID; f < FIELDS; f++) {
        fields[f] = strsep(&line, " ");
        if (!fields[f])
            return false;
    }
    m->id = strtoul(fields[ID], NULL, 10);
    m->parent = strtoul(fields[PARENT], NULL, 10);
    unsigned long major = strtoul(fields[DEVICE], &end, 10);
    m->device = makedev(major, strtoul(end + 1, NULL, 10));
    m->read_only = strncmp(fields[OPTIONS], "ro", 2) == 0;
    m->dir = decode(fields[DIRECTORY]);
    m->root = root_of(fields[ROOT]);
    return true;
}

static bool next(struct mountinfo *m, bool of_any_type)
{
    while (m->file && getline(&m->line, &m->capacity, m->file) > 0)
        if ((of_any_type || is_raftfs(m->line)) && parse(m))
            return true;
    return false;
}

bool mountinfo_next(struct mountinfo *m)
{
    return next(m, false);
}

bool mountinfo_next_any(struct mountinfo *m)
{
    return next(m, true);
}

void mountinfo_close(struct mountinfo *m)
{
    free(m->line);
    if (m->file)
        fclose(m->file);
}
