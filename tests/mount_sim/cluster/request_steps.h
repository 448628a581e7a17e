/* SPDX-License-Identifier: MIT */
/*
 * request_steps.h - counts and traces the steps of the mount's requests (fuse/request/flow.h).
 *
 * They are no events and stay out of the digest, so a refactoring may rename or divide them.
 */
#ifndef RAFTFS_MOUNT_SIM_REQUEST_STEPS_H
#define RAFTFS_MOUNT_SIM_REQUEST_STEPS_H

void request_steps_watch(void);

#endif
