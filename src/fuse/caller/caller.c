/* SPDX-License-Identifier: MIT */
#include "fuse/caller/caller.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/kcmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/process.h"

enum { LINE_BYTES = 256, PATH_BYTES = 64 };

/* ---- Descriptors ---- */

static struct open_descriptor read_descriptor(pid_t thread, long number)
{
    char path[PATH_BYTES], line[LINE_BYTES];
    struct open_descriptor d = {.number = (int)number};
    snprintf(path, sizeof(path), "/proc/%d/fdinfo/%ld", (int)thread, number);
    FILE *file = fopen(path, "re");
    while (file && d.ino == 0 && fgets(line, sizeof(line), file)) {
        if (strncmp(line, "pos:", 4) == 0)
            d.position = strtoull(line + 4, NULL, 10);
        else if (strncmp(line, "flags:", 6) == 0)
            d.flags = (int)strtol(line + 6, NULL, 8);
        else if (strncmp(line, "ino:", 4) == 0)
            d.ino = strtoull(line + 4, NULL, 10);
    }
    if (file)
        fclose(file);
    return d;
}

/* A process that exits has given its memory back before it closes its files. */
static bool is_exiting(pid_t thread)
{
    return process_status(thread, "Tgid:", 10) != 0 && process_status(thread, "VmSize:", 10) == 0;
}

static DIR *open_descriptors(pid_t thread)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "/proc/%d/fdinfo", (int)thread);
    return thread > 0 ? opendir(path) : NULL;
}

/* The lowest first. False: there are no more. */
static bool next_descriptor(DIR *dir, pid_t thread, struct open_descriptor *d)
{
    const struct dirent *entry = readdir(dir);
    while (entry && entry->d_name[0] == '.')
        entry = readdir(dir);
    if (entry)
        *d = read_descriptor(thread, strtol(entry->d_name, NULL, 10));
    return entry != NULL;
}

int caller_list_mappings(pid_t thread, struct file_mapping **list)
{
    char path[PATH_BYTES], access[5], *line = NULL;
    size_t line_bytes = 0;
    struct array all = {0};
    snprintf(path, sizeof(path), "/proc/%d/maps", (int)thread);
    FILE *maps = fopen(path, "re");
    *list = NULL;
    if (!maps)
        return -EACCES;
    while (getline(&line, &line_bytes, maps) > 0) {
        unsigned major, minor;
        struct file_mapping m = {0};
        if (sscanf(line, "%" SCNx64 "-%*x %4s %*s %x:%x %" SCNu64, &m.address, access, &major,
                   &minor, &m.ino) != 5 ||
            m.ino == 0)
            continue;
        m.device = makedev(major, minor);
        m.writes = access[1] == 'w' && access[3] == 's';
        array_append(&all, &m, sizeof(m));
    }
    free(line);
    fclose(maps);
    *list = (struct file_mapping *)(void *)all.data;
    return (int)(all.bytes / sizeof(**list));
}

static bool is_like(const struct open_descriptor *d, const struct caller_descriptor *like)
{
    return d->ino == like->nodeid && ((d->flags ^ like->flags) & (O_ACCMODE | O_APPEND)) == 0 &&
           (!like->at_start || d->position == 0);
}

int caller_has_descriptor(pid_t thread, const struct caller_descriptor *like)
{
    struct open_descriptor d;
    unsigned found = 0;
    DIR *dir = open_descriptors(thread);
    if (!dir)
        return thread > 0 && is_exiting(thread) ? 0 : -EACCES;
    for (unsigned i = 0; i < like->among && found <= like->lookalikes; i++) {
        if (!next_descriptor(dir, thread, &d))
            break;
        found += is_like(&d, like);
    }
    closedir(dir);
    return found > like->lookalikes;
}

bool caller_has_as(pid_t thread, int number, const struct caller_descriptor *like)
{
    struct open_descriptor d =
        thread > 0 ? read_descriptor(thread, number) : (struct open_descriptor){0};
    return is_like(&d, like);
}

/* ---- System calls ---- */

/* "running"; or the call's number, -1 outside of one, and its arguments. Empty if unknown. */
static void read_system_call(pid_t thread, char line[LINE_BYTES])
{
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
    FILE *file = fopen(path, "re");
    if (!file || !fgets(line, LINE_BYTES, file))
        line[0] = '\0';
    if (file)
        fclose(file);
}

enum caller_activity caller_activity(pid_t thread)
{
    char line[LINE_BYTES];
    read_system_call(thread, line);
    return line[0] == 'r' ? CALLER_RUNS : line[0] == '-' ? CALLER_FAULTS : CALLER_CALLS;
}

/* The thread is in fcntl(2) still. */
bool caller_locks_open_file(pid_t thread)
{
    char line[LINE_BYTES];
    unsigned long command;
    read_system_call(thread, line);
    return sscanf(line, "%*s %*x %lx", &command) == 1 && command == F_OFD_SETLKW;
}
