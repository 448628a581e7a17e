/* SPDX-License-Identifier: MIT */
#include "fuse/caller/process.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint64_t read_status(pid_t thread, const char *key, int base, uint64_t unknown)
{
    char path[64], line[256];
    snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
    FILE *file = fopen(path, "re");
    if (!file)
        return unknown;
    bool found = false;
    while (!found && fgets(line, sizeof(line), file))
        found = strncmp(line, key, strlen(key)) == 0;
    fclose(file);
    return found ? strtoull(line + strlen(key), NULL, base) : unknown;
}

uint64_t process_status(pid_t thread, const char *key, int base)
{
    return read_status(thread, key, base, 0);
}

uint32_t process_umask(pid_t thread)
{
    return (uint32_t)read_status(thread, "Umask:", 8, 022);
}

static pid_t id_of(struct process *p)
{
    if (p->id == 0)
        p->id = (pid_t)process_status(p->thread, "Tgid:", 10);
    if (p->id == 0)
        p->id = -1;
    return p->id;
}

bool process_is_same(struct process *a, struct process *b)
{
    if (a->files && b->files)
        return a->files == b->files;
    if (a->thread == 0 || b->thread == 0)
        return false;
    if (a->thread == b->thread)
        return true;
    return id_of(a) == id_of(b) || id_of(a) < 0 || id_of(b) < 0;
}
