/* SPDX-License-Identifier: MIT */
/*
 * mountinfo.h - the raftfs mounts in /proc/self/mountinfo, the oldest first. Of several that lie
 * upon each other, the last is on top. It sends no FUSE request. One thread for each reader.
 */
#ifndef RAFTFS_HOST_MOUNTINFO_H
#define RAFTFS_HOST_MOUNTINFO_H

#include <linux/magic.h>
#include <stdio.h>
#include <sys/types.h>

#ifndef FUSE_SUPER_MAGIC /* the headers of Linux 5.14 lack it */
#define FUSE_SUPER_MAGIC 0x65735546
#endif

#define MOUNTINFO_PATH "/proc/self/mountinfo"

struct mountinfo {
    FILE *file;
    char *line;
    size_t capacity;

    /* The current mount. The strings last until the next call. */
    unsigned long id;
    unsigned long parent; /* the ID of the mount that it is on */
    dev_t device;
    bool read_only;
    const char *dir;  /* where it is mounted */
    const char *root; /* the part of the tree that it shows, such as "/app"; "": the whole */
};

/* 0 or -errno. After a failure it reads as empty, and may be closed. */
int mountinfo_open(struct mountinfo *mounts);

/* Advances to the next mount; false at the end. */
bool mountinfo_next(struct mountinfo *mounts);

/* The same for mounts of any file system. */
bool mountinfo_next_any(struct mountinfo *mounts);

void mountinfo_close(struct mountinfo *mounts);

#endif
