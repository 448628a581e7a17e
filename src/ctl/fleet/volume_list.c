/* SPDX-License-Identifier: MIT */
#include "ctl/fleet/volume_list.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"

static int compare_keys(const void *a, const void *b)
{
    return strcmp(((const struct listed_volume *)a)->key, ((const struct listed_volume *)b)->key);
}

static void parse(struct volume_list *list)
{
    struct array all = {0};
    for (char *rest = list->text.data, *line; (line = strsep(&rest, "\n")) && *line;) {
        char *key = strsep(&line, " ");
        escape_decode_string(key);
        const struct listed_volume volume = {key, line ? line : ""};
        array_append(&all, &volume, sizeof(volume));
    }
    list->all = (void *)all.data;
    list->count = all.bytes / sizeof(*list->all);
    if (list->count)
        qsort(list->all, list->count, sizeof(*list->all), compare_keys);
}

int volume_list_read(struct volume_list *list, int mount_fd)
{
    int fd = openat(mount_fd, ".raft/volumes", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int error = text_read(&list->text, fd, SIZE_MAX);
    close(fd);
    if (error == 0)
        parse(list);
    return error;
}

void volume_list_free(struct volume_list *list)
{
    memory_free(list->all);
    array_free(&list->text);
    *list = (struct volume_list){0};
}

const struct listed_volume *volume_list_find(const struct volume_list *list, const char *key)
{
    return list->count ? bsearch(&(struct listed_volume){.key = key}, list->all, list->count,
                                 sizeof(*list->all), compare_keys)
                       : NULL;
}

const struct listed_volume *volume_list_find_above(const struct volume_list *list, const char *key)
{
    const struct listed_volume *found = NULL;
    char *above = memory_strdup(key);
    for (char *slash; !found && (slash = strrchr(above, '/'));) {
        *slash = '\0';
        found = volume_list_find(list, above);
    }
    memory_free(above);
    return found;
}
