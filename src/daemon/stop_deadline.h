/* SPDX-License-Identifier: MIT */
/*
 * stop_deadline.h - a stop ends within a bounded time, whatever hangs.
 *
 * Each step of a stop waits for the cluster, the kernel or the disk, and the last two have no
 * timeout. At the deadline the process exits with status 1. That is as safe as a crash.
 *
 * The main thread may itself wait for the disk, and never take the signal. So the time also runs
 * while SIGTERM or SIGINT is pending.
 *
 * Until the stop, the same thread is the loop's watchdog where systemd is not (host/service.h). It
 * counts its own sleeps and reads no clock, so a freeze of the process counts as one second.
 */
#ifndef RAFTFS_DAEMON_STOP_DEADLINE_H
#define RAFTFS_DAEMON_STOP_DEADLINE_H

#include <stdint.h>

/* Once, after signals_block(). `timeout_ms` is that of requests, which a stop caps. */
void stop_deadline_init(uint32_t timeout_ms);

/* The process is to exit. Any thread. */
void stop_deadline_start(void);

#endif
