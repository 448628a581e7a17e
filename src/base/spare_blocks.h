/* SPDX-License-Identifier: MIT */
/*
 * spare_blocks.h - a few large blocks that were freed a moment ago, for memory.h to reuse.
 *
 * A large value passes through several buffers on each node. Mapping each afresh would cost a page
 * fault for every page. Raising malloc's thresholds avoids that too, but then each thread's arena
 * keeps megabytes for ever. Here at most 16 MiB are kept, each block for about two seconds.
 *
 * Any thread. Nothing waits: while another thread has the list, the caller uses malloc.
 */
#ifndef RAFTFS_BASE_SPARE_BLOCKS_H
#define RAFTFS_BASE_SPARE_BLOCKS_H

#include <stddef.h>

/*
 * Frees the blocks that were already spare at the previous call. Call it once a second. A process
 * that never does keeps no blocks; nor does one with AddressSanitizer, which must see each free.
 */
void spare_blocks_age(void);

/* A block of at least this size, and not much more; or NULL. */
void *spare_blocks_take(size_t bytes);

/* `p` is malloc's, or NULL. False: the caller frees it. */
bool spare_blocks_keep(void *p);

#endif
