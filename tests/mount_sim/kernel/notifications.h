/* SPDX-License-Identifier: MIT */
/* notifications.h - what a daemon tells the kernel unasked: to drop attributes, names or inodes. */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_NOTIFICATIONS_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_NOTIFICATIONS_H

#include "kernel/state.h"

/* Only the first `readable_bytes` of the message can be read. 0 or a negative errno. It may wait.
 */
int notifications_take(struct kernel_mount *mount, const struct fuse_out_header *out,
                       size_t readable_bytes);

#endif
