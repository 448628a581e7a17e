/* SPDX-License-Identifier: MIT */
#include "fuse/caller/maps.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/sysmacros.h>

#include "base/array.h"
#include "fuse/caller/proc.h"
#include "fuse/caller/process.h"

struct search {
    struct file_filter filter;
    struct array found;
};

static bool take_mapping(void *ctx, const char *line)
{
    struct search *search = ctx;
    struct mapping m = {0};
    unsigned major, minor;
    if (sscanf(line, "%" SCNx64 "-%*x %*s %*s %x:%x %" SCNu64, &m.address, &major, &minor,
               &m.file.ino) != 4)
        return true;
    m.file.device = makedev(major, minor);
    if (m.file.ino && search->filter.wants(search->filter.ctx, m.file))
        array_append(&search->found, &m, sizeof(m));
    return true;
}

/* A process gives its address space up before it unmaps it, and then shows an empty list. */
struct maps maps_find(pid_t thread, struct file_filter filter)
{
    struct search search = {.filter = filter};
    const bool is_read = proc_read_lines(thread, "maps", take_mapping, &search);
    return (struct maps){.is_known = (is_read && process_phase(thread) == PROCESS_LIVES) ||
                                     process_has_exited(thread) || process_is_zombie(thread),
                         .count = (int)(search.found.bytes / sizeof(struct mapping)),
                         .items = (struct mapping *)(void *)search.found.data};
}
