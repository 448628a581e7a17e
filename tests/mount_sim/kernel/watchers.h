/* SPDX-License-Identifier: MIT */
/* watchers.h - reports each step of a request: to the trace, the digest, events and watchers. */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_WATCHERS_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_WATCHERS_H

#include "kernel/kernel.h"

void watchers_tell(enum kernel_step step, int node, const struct task *sender,
                   const struct fuse_in_header *request, const struct fuse_out_header *answer);

#endif
