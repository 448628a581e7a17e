/* SPDX-License-Identifier: MIT */
/*
 * device.h - /dev/fuse: the daemon's side of a connection.
 *
 * A read takes an INTERRUPT first. FORGETs have a queue of their own, and take turns with the other
 * requests. A write is an answer, or a notification (notifications.h).
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_DEVICE_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_DEVICE_H

#include "kernel/state.h"

extern const struct description_type device_type;

/* Ends all of its requests, and refuses later ones. */
void device_abort(struct kernel_mount *mount);

#endif
