/* SPDX-License-Identifier: MIT */
/*
 * small_segments.c - makes raftfs-small: the daemon's own objects, but with small log segments.
 *
 * Most of what a short-lived node costs is reading and preallocating 16 MiB segments, and the sweep
 * starts thousands of nodes. The linker's --wrap sends the daemon's calls of raft_log_open() here.
 */
#include "raft/log/log.h"

enum { SMALL_SEGMENT_BYTES = 512 * 1024 }; /* scenarios.py has it too */

typedef int open_function(const struct raft_log_options *options, struct raft_log **out,
                          struct raft_log_recovered *recovered, char why[RAFT_LOG_WHY_BYTES]);

open_function real_open __asm__("__real_raft_log_open");
open_function open_small __asm__("__wrap_raft_log_open");

int open_small(const struct raft_log_options *options, struct raft_log **out,
               struct raft_log_recovered *recovered, char why[RAFT_LOG_WHY_BYTES])
{
    struct raft_log_options small = *options;
    small.segment_bytes = SMALL_SEGMENT_BYTES;
    return real_open(&small, out, recovered, why);
}
