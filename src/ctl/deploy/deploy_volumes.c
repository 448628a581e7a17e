/* SPDX-License-Identifier: MIT */
/*
 * Which volume a directory is in, and how much of its quotas is free.
 *
 * statfs(2) answers everybody, but rounds the quota and its use up to blocks. .raft/volumes is
 * exact, but only root and the node's user can read it, and only on a member.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/volume_statfs.h"
#include "base/escape.h"
#include "ctl/deploy/deploy_plan.h"
#include "ctl/fleet/fleet.h"

/* 1 in a volume, 0 outside, or a negative errno. */
static int stat_volume(struct deploy *d, const char *key, struct statvfs *st)
{
    int fd = openat(d->mount_fd, *key ? key : ".", O_PATH | O_NOFOLLOW | O_CLOEXEC);
    int error = fd < 0 || fstatvfs(fd, st) < 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    if (error)
        return deploy_fail(d, -error, key, strerror(error));
    return volume_statfs_has_quotas(st);
}

static void read_exact_use(const struct deploy *d, struct volume *volume)
{
    int fd = openat(d->mount_fd, ".raft/volumes", O_RDONLY | O_CLOEXEC);
    FILE *list = fd < 0 ? NULL : fdopen(fd, "r");
    char *line = NULL;
    size_t capacity = 0;
    while (list && getline(&line, &capacity, list) > 0) {
        size_t bytes = strcspn(line, " ");
        int64_t free_bytes = (int64_t)(fleet_number(line, "quota") - fleet_number(line, "bytes"));
        int64_t free_files =
            (int64_t)(fleet_number(line, "max_files") - fleet_number(line, "files"));
        if (!escape_decode(line, &bytes))
            continue;
        line[bytes] = '\0';
        if (strcmp(line + (*line == '/'), volume->key) == 0)
            *volume = (struct volume){
                .key = volume->key, .free_bytes = free_bytes, .free_files = free_files};
    }
    free(line);
    if (list)
        fclose(list);
    else if (fd >= 0)
        close(fd);
}

/* Volumes do not nest, so its root is the first directory on the way to `key` that is in one. */
static int add_volume(struct deploy *d, const char *key, struct volume **out)
{
    char *root = deploy_keep(d, memory_zalloc(strlen(key) + 1));
    struct statvfs st = {0};
    int inside;
    for (size_t bytes = 0; (inside = stat_volume(d, root, &st)) == 0 && key[bytes];) {
        bytes += 1 + strcspn(key + bytes + 1, "/");
        memcpy(root, key, bytes);
    }
    if (inside <= 0)
        return inside;
    struct volume *volume = *out = deploy_keep(d, memory_alloc(sizeof(*volume)));
    *volume = (struct volume){.key = root,
                              .free_bytes = (int64_t)(st.f_bfree * st.f_frsize),
                              .free_files = (int64_t)st.f_ffree,
                              .margin_bytes = (int64_t)st.f_frsize - 1,
                              .may_be_exceeded = st.f_bfree == 0 || st.f_ffree == 0};
    read_exact_use(d, volume);
    volume->next = d->plan->volumes;
    d->plan->volumes = volume;
    return 0;
}

int deploy_find_disk_space(struct deploy *d)
{
    struct statvfs st = {0};
    int status = stat_volume(d, "", &st);
    d->plan->free_disk_bytes = (int64_t)(st.f_bavail * st.f_frsize);
    return status < 0 ? status : 0;
}

int deploy_find_volume(struct deploy *d, struct place *place)
{
    struct statvfs st = {0};
    if (place->knows_volume)
        return 0;
    place->knows_volume = true;
    int status = place->parent ? deploy_find_volume(d, place->parent) : 0;
    place->volume = place->parent ? place->parent->volume : NULL;
    if (status || place->volume || !place->found)
        return status;
    status = stat_volume(d, place->key, &st);
    return status > 0 ? add_volume(d, place->key, &place->volume) : status;
}
