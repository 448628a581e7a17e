/* SPDX-License-Identifier: MIT */
/*
 * shrink.h - makes a test build use small log segments.
 *
 * A new node writes a segment of 16 MiB and reads it again, which is most of a short test's disk
 * traffic. A log does not record the size, so every daemon that opens it needs the same setting.
 *
 * It also shortens the 30 s after which a silent voter is swapped for a standby, and the ten
 * minutes after which differing cluster keys are reported.
 *
 * Any thread.
 */
#ifndef RAFTFS_BASE_SHRINK_H
#define RAFTFS_BASE_SHRINK_H

#include <stdint.h>

/* `bytes`; an eighth of it in a test build (meson.build) if RAFTFS_SHRINK is set and not empty. */
uint32_t shrunk(uint32_t bytes);

#endif
