/* SPDX-License-Identifier: MIT */
/*
 * Which volume a directory is in, how much of its quotas is free, and creating one.
 *
 * statfs(2) answers everybody, but rounds the quota and its use up to blocks. .raft/volumes is
 * exact, but only root and the node's user can read it, and only on a member.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/facts.h"
#include "access/volume_statfs.h"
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
    if (!d->plan->has_listed)
        (void)volume_list_read(&d->plan->listed, d->mount_fd);
    d->plan->has_listed = true;
    const struct listed_volume *listed = volume_list_find(&d->plan->listed, volume->key);
    if (listed)
        *volume = (struct volume){.key = volume->key,
                                  .free_bytes = facts_number(listed->words, "quota") -
                                                facts_number(listed->words, "bytes"),
                                  .free_files = facts_number(listed->words, "max_files") -
                                                facts_number(listed->words, "files")};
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

/* ---- New ones ---- */

void deploy_expect_volume(struct deploy *d, struct place *place, const struct deploy_entry *wanted)
{
    struct volume *volume = deploy_keep(d, memory_alloc(sizeof(*volume)));
    *volume = (struct volume){.key = place->key,
                              .free_bytes = (int64_t)wanted->volume->quota_bytes,
                              .free_files = (int64_t)wanted->volume->quota_files,
                              .is_new = true,
                              .next = d->plan->volumes};
    for (size_t i = 0; i < wanted->xattr_count; i++)
        volume->free_bytes -= (int64_t)(strlen(wanted->xattrs[i].name) + wanted->xattrs[i].bytes);
    d->plan->volumes = place->volume = volume;
    place->knows_volume = wanted->volume->is_planned = true;
}

int deploy_create_volume(struct deploy *d, const struct task *task, int dir, const char *name)
{
    const struct deploy_volume *v = task->wanted->volume;
    char line[FLEET_TEXT_BYTES], reason[FLEET_TEXT_BYTES];
    struct stat st;
    int fd = fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0
                 ? -1
                 : openat(d->mount_fd, ".raft/volumes", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return deploy_fail(d, -errno, task->key, strerror(errno));
    snprintf(
        line, sizeof(line), "create %ju quota=%" PRIu64 " max_files=%" PRIu64 " symlinks=%s%s%s",
        (uintmax_t)st.st_ino, v->quota_bytes, v->quota_files, v->any_symlinks ? "any" : "inside",
        v->is_cached ? " cached=yes" : "", v->is_buffered ? " buffered=yes" : "");
    int error = fleet_write(fd, line, reason);
    close(fd);
    return error ? deploy_fail(d, -error, task->key, reason[0] ? reason : strerror(error)) : 0;
}
