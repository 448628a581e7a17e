/* SPDX-License-Identifier: MIT */
/*
 * repeater.h - the process that repeats other nodes' changes on the mount.
 *
 * The kernel raises inotify's events for system calls alone. So the daemon has this program started
 * once more, as a child that makes the calls it is told to, one by one. What they ask of the mount
 * is answered by answers.c, which changes nothing.
 *
 * The child has no descriptor of the session's, or the mount of a daemon that was killed would wait
 * for it; it ends when its socket does. It keeps nothing open in the mount, which could not be
 * unmounted then. It never leaves the mount: what is mounted upon it, or upon a file in it, is
 * another's, and would really be changed.
 */
#ifndef RAFTFS_FUSE_RELAY_REPEATER_H
#define RAFTFS_FUSE_RELAY_REPEATER_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#define REPEATER_NAME "raftfs-inotify" /* argv[0]; argv[1] is the mount point */

/* A name that no lookup of another process has to find missing. */
#define REPEATER_HELLO ".raftfs-inotify"

enum repeat_call {
    REPEAT_HELLO,
    REPEAT_MAKE,   /* `name`, of type `mode` */
    REPEAT_REMOVE, /* likewise */
    REPEAT_MOVE,
    REPEAT_SWAP,
    REPEAT_WRITE, /* IN_MODIFY, IN_CLOSE_WRITE; of a program, which may be about to run, the first
                   */
    REPEAT_CLOSE, /* IN_CLOSE_WRITE */
    REPEAT_TOUCH, /* IN_ATTRIB */
};

struct repeat_order {
    uint32_t call;
    uint32_t mode;
    uint32_t device_major; /* the mount's */
    uint32_t device_minor;
    char dir[PATH_MAX]; /* beneath the mount point; "." is the root */
    char name[NAME_MAX + 1];
    char to_dir[PATH_MAX];
    char to_name[NAME_MAX + 1];
};

/* The child's main(): orders come from descriptor 0, and what each came to goes there. */
int repeater_main(const char *mountpoint);

#endif
