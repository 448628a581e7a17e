/* SPDX-License-Identifier: MIT */
/*
 * key_path.h - which key a command-line argument means.
 *
 * A *key* is a path from the root of the tree. An absolute path that leads into the mount stands
 * for its key, also through a bind mount or a local symbolic link; any other is itself a key. A
 * relative path starts at the command's *origin*. From a working directory outside every mount, one
 * that leads into the mount means what it means to the shell, whatever the origin.
 *
 * Inside a mount, paths are taken by their text: it may hang, and the path need not exist. Nothing
 * is printed. One thread, as mounts.h.
 */
#ifndef RAFTFS_ACCESS_KEY_PATH_H
#define RAFTFS_ACCESS_KEY_PATH_H

#include "access/mounts.h"

enum key_origin {
    KEY_FROM_ROOT,              /* the key keeps the argument's spelling, such as "a//b/" */
    KEY_FROM_WORKING_DIRECTORY, /* the key is normalized: "a/b", or "" for the root */
};

/* How the argument was read. */
enum key_reading {
    KEY_PLAIN,
    KEY_ROOTED,    /* an absolute path outside the mounts, taken for a key */
    KEY_AS_SHELL,  /* it leads into the mount from outside, and so does not start at the root */
    KEY_AMBIGUOUS, /* it starts at the root, but to the shell it is `shell_path`, in a raftfs */

    /* Refusals */
    KEY_DOTTED,      /* ./ or ../ in a subdirectory, from the root; `key` is the likely one */
    KEY_OTHER_MOUNT, /* an absolute path in `mount`, which is another node's */
    KEY_OUTSIDE,     /* from the working directory, . or .. lead to no mount */
    KEY_UNKNOWN,     /* the working directory is unknown, or the path too long */
};

struct key_path {
    enum key_reading reading;
    char *key;                       /* NULL for the last three refusals */
    char shell_path[PATH_MAX];       /* absolute; for KEY_AS_SHELL and KEY_AMBIGUOUS */
    const struct mount_entry *mount; /* that the shell would reach, or NULL */
};

/* `root` is the mount point of the chosen node's whole tree. The caller frees out->key. */
void key_path_resolve(const char *root, const char *argument, enum key_origin origin,
                      struct key_path *out);

/* The mount that the argument leads into, else that of the working directory, else NULL. */
const struct mount_entry *key_path_find_mount(const char *argument, enum key_origin origin);

/* The key of an absolute path without links; NULL if it is not in that node's tree. Free it. */
char *key_path_at(const char *root, const char *path);

/* Whether its first component is . or .. */
bool key_path_starts_with_dot(const char *path);

#endif
