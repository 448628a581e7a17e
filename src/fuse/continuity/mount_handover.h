/* SPDX-License-Identifier: MIT */
/*
 * mount_handover.h - the mount's part of a handover (formats/handover.h): which modules have one,
 * and in which order they are restored.
 *
 * Thread: the one that opens and closes the mount, while neither the loop nor any other runs.
 */
#ifndef RAFTFS_FUSE_MOUNT_HANDOVER_H
#define RAFTFS_FUSE_MOUNT_HANDOVER_H

#include "fuse/mount_state.h"

/* Into a new mount with a session, timers and a channel. */
void mount_handover_restore(struct mount *m, const struct handover *h);

/* For mount_save() of mount.h. */
void mount_handover_save(struct mount *m, struct handover *h);

#endif
