/* SPDX-License-Identifier: MIT */
/*
 * mounts.h - the raftfs mounts that this process sees, from /proc/self/mountinfo.
 *
 * One node may appear many times, through bind mounts of its tree or of a part of it, as with
 * containers. They all have the same device number. Only a mount of the whole tree has the special
 * files. No FUSE request is sent about a mount itself, since another node may hang. The list
 * is read once, for a command that is soon over; one thread.
 */
#ifndef RAFTFS_ACCESS_MOUNTS_H
#define RAFTFS_ACCESS_MOUNTS_H

#include <limits.h>
#include <sys/types.h>

/* They stay valid until the exit. */
struct mount_entry {
    const struct mount_entry *next;
    dev_t device;
    bool read_only;
    bool is_denied;   /* to this process, as another user's is without allow_other */
    const char *dir;  /* where it is mounted */
    const char *root; /* the part of the tree that it shows, such as "/app"; "": the whole */
};

/* The oldest first, without those that another mount hides. */
const struct mount_entry *mounts_first(void);

/* Whether the path is that directory, or in it, by their text. */
bool mounts_is_beneath(const char *path, const char *dir);

/* The innermost one that contains an absolute path, by its text; or NULL. */
const struct mount_entry *mounts_containing(const char *path);

/*
 * The one that an absolute path leads into, also through symbolic links outside it; or NULL. Then
 * `out` is the path without those links. What follows the mount's directory is taken by its text.
 */
const struct mount_entry *mounts_resolve(const char *path, char out[PATH_MAX]);

/* A node's mount of the whole tree, a writable one if possible; or NULL. */
const struct mount_entry *mounts_whole(dev_t device);

#endif
