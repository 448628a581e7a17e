/* SPDX-License-Identifier: MIT */
/*
 * fiber.h - all threads of all nodes, and the programs, as fibers of one thread.
 *
 * A fiber runs until it waits, and takes no time. Then the one that is due first runs. Each wake-up
 * takes a random time from the fiber's own stream, which is what mixes them. Each has its own errno
 * and thread-local variables.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_FIBER_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_FIBER_H

#include <stdint.h>

#include "machine/clock.h"

struct fiber;

/* Makes the caller the first fiber. */
void fibers_init(void);

/* Whether this run has wake-ups that are some milliseconds late. */
bool fibers_wake_late(void);

/* After random_begin(): chooses how often wake-ups are late, and fibers are preempted. */
void fibers_choose_pace(void);

/*
 * Starts a fiber that belongs to no daemon. `name` and `number` select its random stream, so they
 * should not depend on which other fibers exist: "program" and 3, for instance.
 */
struct fiber *fiber_start(const char *name, uint64_t number, void *(*run)(void *arg), void *arg);

/* Waits for fiber_wake(what), at most until that time. False: it has come. `what` may be NULL. */
bool fiber_wait(const void *what, uint64_t until_us);

/* Wakes all that wait for it. */
void fiber_wake(const void *what);

/* Sleeps a little longer than this. */
void fiber_sleep(uint64_t us);

/* Lets other fibers run, now and then. */
void fiber_preempt(void);

/* For a detached thread it then does so each time, for that long or until it is resumed. */
void fibers_delay_detached(uint64_t us);
void fibers_resume_detached(void);

/* The node of the daemon to which the caller belongs, from 0; or -1. */
int fiber_node(void);

#endif
