/* SPDX-License-Identifier: MIT */
/*
 * stop_deadline.h - a stop ends within a bounded time, whatever hangs.
 *
 * Each step of a stop waits for the cluster, the kernel or the disk, and the last two have no
 * timeout. At the deadline the process exits with status 1. That is as safe as a crash.
 */
#ifndef RAFTFS_DAEMON_STOP_DEADLINE_H
#define RAFTFS_DAEMON_STOP_DEADLINE_H

#include <stdint.h>

/* The process is to exit. `timeout_ms` is that of its requests. Once, from any thread. */
void stop_deadline_start(uint64_t timeout_ms);

#endif
