/* SPDX-License-Identifier: MIT */
#include "csi/group.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DIR_BITS = S_ISGID | 0770, FILE_BITS = 0660 };
enum { MOST_DEPTH = 256 }; /* each level takes stack, and two descriptors */

/* `fd` is O_PATH. These three return 0 or an errno. */
static int change(int fd, struct stat *st, gid_t gid)
{
    char path[32];
    mode_t bits = S_ISDIR(st->st_mode) ? DIR_BITS : FILE_BITS; /* a link has them all */
    /* The set-ID bits that chown clears must not come back. */
    if (st->st_gid != gid &&
        (fchownat(fd, "", (uid_t)-1, gid, AT_EMPTY_PATH) < 0 || fstat(fd, st) < 0))
        return errno;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return (st->st_mode & bits) == bits || chmod(path, st->st_mode | bits) == 0 ? 0 : errno;
}

static int change_below(int parent, gid_t gid, int depth);

/* A directory changes before its entries, so that new ones inherit the group. */
static int change_entry(int parent, const char *name, gid_t gid, int depth)
{
    struct stat st;
    int fd = volume_open_beneath(parent, name, O_PATH | O_NOFOLLOW);
    if (fd < 0)
        return errno;
    int error = fstat(fd, &st) < 0 ? errno : change(fd, &st, gid);
    if (!error && S_ISDIR(st.st_mode))
        error = depth < MOST_DEPTH ? change_below(fd, gid, depth + 1) : ENAMETOOLONG;
    close(fd);
    return error;
}

static int change_below(int parent, gid_t gid, int depth)
{
    DIR *dir = volume_list_beneath(parent, ".");
    if (!dir)
        return errno;
    int error = 0;
    for (struct dirent *entry; !error && (errno = 0, entry = readdir(dir));) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            error = change_entry(parent, entry->d_name, gid, depth);
        if (error == ENOENT || error == ESTALE || error == EXDEV) /* gone, or a mount point */
            error = 0;
    }
    error = error ? error : errno;
    closedir(dir);
    return error;
}

bool group_apply(const struct volume *v, const char *group, struct reply *reply)
{
    struct stat st;
    unsigned long gid = strtoul(group, NULL, 10);
    if (!*group)
        return true;
    if (group[strspn(group, "0123456789")] || gid >= (gid_t)-1)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT, "'%.100s' is not a group ID", group);
    int error = fstat(v->dir, &st) < 0 ? errno : 0;
    if (!error && (st.st_gid != gid || (st.st_mode & DIR_BITS) != DIR_BITS))
        error = change_below(v->dir, (gid_t)gid, 0);
    if (!error)
        error = change(v->dir, &st, (gid_t)gid);
    return !error ||
           reply_errno(reply, error, "apply fsGroup to", v->id,
                       error == ENAMETOOLONG ? "its directories are nested too deeply" : NULL);
}
