/* SPDX-License-Identifier: MIT */
/*
 * loss_paths.h - a call whose path was looked up before a loss walks it again.
 *
 *     mv new current; echo x > current     if the rename is lost, `new` must not be emptied
 *
 * A loss takes names back, and no request shows by which path it has come. But a walk ends with a
 * LOOKUP, or with a cached name. So for a moment after a loss, a thread that has sent no LOOKUP
 * since gets ESTALE once, and the kernel repeats its call.
 *
 * That is for changes that always have a path, and opens for writing. The kernel would not repeat
 * fchmod(2), for example. Callers that cannot be seen cannot be told apart, and are left alone.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_PATHS_H
#define RAFTFS_FUSE_BUFFER_LOSS_PATHS_H

#include "fuse/buffer/layer.h"

/* Before its query. */
void loss_paths_note_lookup(struct buffer *b, pid_t thread);

/* 0 or -ESTALE. `since_us`: the clock_mono_us() of the request's arrival. */
int loss_paths_check(struct buffer *b, uint32_t volume, pid_t thread, uint64_t since_us);

#endif
