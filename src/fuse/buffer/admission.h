/* SPDX-License-Identifier: MIT */
/*
 * admission.h - which changes are accepted, and what the others wait for.
 *
 * A change first needs its volume. While a thread reads that from the disk, later changes wait too:
 * a write that empties a file relies on following a truncation in flight
 * (rewrite/deferred_write.c).
 *
 * The changes of a delegated volume are *held* in one line, and leave it in order. The first is
 * accepted if its success is predicted. Otherwise it waits until the queue is empty and goes to the
 * log, so each error comes from its own call. Nothing is accepted while such a change is in flight.
 *
 * An accepted change names no lock lease, or a neighbour's lost lock would destroy the queue. It
 * has passed the fence, and its lease is checked here instead: it is never accepted in doubt.
 *
 * Lock commands, removals and renames are *followers*: they first wait for the horizon of their
 * arrival. A removal or rename waits only for other volumes, and for its process's changes. If it
 * can destroy a file, it also waits for its session's, which may have copied that file.
 * Transactions wait for nothing, since the store refuses those that reach a delegated volume.
 *
 * A change that waits here is linked as the backend links one that was just asked for, so the
 * backend can cancel it. It fails with -EROFS after the timeout.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_ADMISSION_H
#define RAFTFS_FUSE_BUFFER_ADMISSION_H

#include "fuse/buffer/layer.h"

/* The tick's: lets the changes go on that need wait no more. */
void admission_advance_all(struct buffer *b);

#endif
