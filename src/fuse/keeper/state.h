/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of an inode. */
#ifndef RAFTFS_FUSE_KEEPER_STATE_H
#define RAFTFS_FUSE_KEEPER_STATE_H

#include <stdint.h>

struct inode_keeper {
    uint64_t
        inherited_index; /* at which its replica is current (takeover_admission.h); 0: unknown */
};

#endif
