/* SPDX-License-Identifier: MIT */
/* work.h - what applying a command has cost, beyond what an ordinary one does. */
#ifndef RAFTFS_LOAD_WORK_H
#define RAFTFS_LOAD_WORK_H

#include <stdint.h>

struct work {
    uint64_t cpu_us;
    uint64_t elapsed_us; /* for which other commands had to wait; 0 if cpu_us is */
};

#endif
