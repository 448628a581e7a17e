/* SPDX-License-Identifier: MIT */
/*
 * connection.h - the FUSE connection as libfuse sees it: mount options, INIT, the table of
 * operations, and what this libfuse lacks.
 *
 * Thread: the one that opens and closes the mount.
 */
#ifndef RAFTFS_FUSE_CONNECTION_H
#define RAFTFS_FUSE_CONNECTION_H

#include <semaphore.h>

#include "base/array.h"
#include "fuse/mount_types.h"

struct connection {
    struct array init_request; /* the kernel's, for a successor */
    unsigned max_read;         /* 0: as much as the kernel likes */
    bool mutes_replies;        /* while INIT is replayed */
    bool ready;                /* INIT is being answered */
    bool answered;             /* INIT was answered */
    sem_t begun;               /* posted at INIT */
};

/* Sets m->session and mounts it. 0, or a negative errno with a line in `why`. */
int connection_mount(struct mount *m, const char *user_options, char why[MOUNT_WHY_BYTES]);

/*
 * Sets m->session up for a descriptor that is mounted already. libfuse serves nothing before INIT,
 * so that is replayed, and its reply dropped. 0 or a negative errno.
 */
int connection_resume(struct mount *m, const char *user_options, int fd, const void *init);

/* Each request passes this, on the loop. False: it was answered or held instead. */
struct fuse_in_header;
bool connection_admit(struct mount *m, struct fuse_in_header *in);

/* Files that are still open give ENOTCONN from now on. */
void connection_close(struct mount *m);

/* Whether the comma-separated list has this word. */
bool connection_has_option(const char *options, const char *name);

/* For mount_check_options() of mount.h. */
int connection_check_options(const char *fuse_options, char why[MOUNT_WHY_BYTES]);

#endif
