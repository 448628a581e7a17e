/* SPDX-License-Identifier: MIT */
/* delays.h - what may have delayed the cluster during a run. */
#ifndef RAFTFS_MOUNT_SIM_DELAYS_H
#define RAFTFS_MOUNT_SIM_DELAYS_H

#include <stdint.h>

/* No fault has struck any node between these times, nor for some seconds before. */
bool delays_are_ordinary(uint64_t from_us, uint64_t until_us);

/* How long a request that needs a few round trips may take then. */
uint64_t delays_longest_us(void);

/* Whether the disks were full at some moment between these times. */
bool delays_include_full_disks(uint64_t from_us, uint64_t until_us);

/* Whether the node may have installed a snapshot between these times. */
bool delays_include_snapshot(int node, uint64_t from_us, uint64_t until_us);

#endif
