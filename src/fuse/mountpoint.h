/* SPDX-License-Identifier: MIT */
/*
 * mountpoint.h - the directory beneath a mount: looked at before, detached at the end.
 *
 * Any thread; they may wait for the kernel.
 */
#ifndef RAFTFS_FUSE_MOUNTPOINT_H
#define RAFTFS_FUSE_MOUNTPOINT_H

#include <stdbool.h>
#include <sys/types.h>

#include "fuse/mount_types.h"

/*
 * Whether it is a directory: 0, or a negative errno with a line in `why`. A raftfs that is mounted
 * there passes unasked, since it may not answer.
 */
int mountpoint_check(const char *mountpoint, char why[MOUNT_WHY_BYTES]);

/* Takes the topmost mount away from its path; files open in it stay open. A negative errno, or 0.
 */
int mountpoint_detach(const char *mountpoint);

/* The device number of the raftfs that is mounted there, or 0 if there is none. */
dev_t mountpoint_device(const char *mountpoint);

/*
 * Looks the special names up once, so that the kernel keeps them: in a child process, because this
 * one would wait for itself if the mount did not answer.
 */
void mountpoint_look_up_special(const char *mountpoint);

/* Needs root, and to set the flag that no file is open for writing. 0 or a negative errno. */
int mountpoint_set_read_only(const char *mountpoint, bool read_only);

/* For mount_prepare() of mount.h. */
int mountpoint_prepare(const char *mountpoint, char why[MOUNT_WHY_BYTES]);

#endif
