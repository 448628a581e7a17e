/* SPDX-License-Identifier: MIT */
/*
 * side.h - one program, run on two kernels, so that the simulated one cannot drift from Linux.
 *
 * cases.c is linked twice: with the simulated kernel (simulated_side.c), and with real system calls
 * under the same names (real_side.c). Each side writes a log, and
 * tests/e2e/tools/test_simulated_kernel.py compares the two:
 *
 *     case NAME          a case begins
 *     task ID            the requests of this thread count
 *     UNIQUE REQUEST     as request_text.h prints it
 *     = CALL -> RESULT   the requests since the previous such line were this call's
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_DRIFT_SIDE_H
#define RAFTFS_TESTS_MOUNT_SIM_DRIFT_SIDE_H

#include "kernel/task.h"

typedef void side_program(struct task *t);

/* Of cases.c. */
void cases_run(struct task *t);

/* Of simulated_side.c: prints the log. The cluster must be running. */
void simulated_side_run(void);

/* ---- What each side defines ---- */

/* These run the program in a new process or thread, which ends when the program returns. */
struct task *side_fork(struct task *t, side_program *program);
struct task *side_clone_thread(struct task *t, side_program *program);

/* Adds a line to the log, after all requests that have been sent. */
void side_log(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Waits until the daemon has read a SETLKW of that task. */
void side_await_lock_request(const struct task *t);

#endif
