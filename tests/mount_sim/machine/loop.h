/* SPDX-License-Identifier: MIT */
/*
 * loop.h - the part of libuv that the node's loop and the mount use, on fibers and simulated time.
 *
 * An iteration has libuv's phases: timers, idle and prepare handles, the poll, and closed handles.
 * The poll serves what is ready in a random order. Work runs on a fiber of its own.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_LOOP_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_LOOP_H

#include <stdbool.h>

/* Says whether a node's /dev/fuse is readable. Every polled descriptor but a timerfd is that. */
void loop_set_device(bool (*is_readable)(int node));

/* That may have become true. */
void loop_wake(int node);

#endif
