/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a handle. */
#ifndef RAFTFS_FUSE_BUFFER_STATE_H
#define RAFTFS_FUSE_BUFFER_STATE_H

#include <stdint.h>

struct handle_buffer {
    uint32_t lost_volume; /* whose loss it was open at (loss_processes.h); or 0 */
};

#endif
