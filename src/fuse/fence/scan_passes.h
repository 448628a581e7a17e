/* SPDX-License-Identifier: MIT */
/*
 * scan_passes.h - runs a scan of all processes (process_scan.h), in one or two inquiries.
 *
 * The first pass reads descriptors. It is repeated if a file with a lost lock was opened or closed
 * meanwhile, since lost_descriptors.h counts such handles.
 *
 * The second pass reads mappings. It is separate because munmap(2) blocks that while it waits for a
 * writeback, which waits for the scan. It covers only the suspects, and all processes if a lost
 * lock was closed or no descriptor accounts for it.
 *
 * Any process can block a read of /proc. A pass that is abandoned for that is repeated without that
 * process: its descriptors count as hidden, or its mappings as not shown.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_SCAN_PASSES_H
#define RAFTFS_FUSE_FENCE_SCAN_PASSES_H

#include "fuse/fence/process_scan.h"

struct mount;

/*
 * Scans for the files that have a lock, a deferred change, or an O_RDWR handle. `done` runs later,
 * and must not keep the scan. The mount counts as running until then.
 */
void scan_passes_start(struct mount *m,
                       void (*done)(struct mount *m, const struct process_scan *scan));

/* The same with the descriptors and mappings of all open files. */
void scan_passes_start_full(struct mount *m,
                            void (*done)(struct mount *m, const struct process_scan *scan));

#endif
