/* SPDX-License-Identifier: MIT */
/*
 * daemon.h - one process of src/ on a node: its fibers, and its copy of src/'s global variables.
 *
 * Threads that a daemon's fiber starts belong to the same daemon. The variables of the files that
 * globals.ld lists are swapped when another daemon runs, and a new daemon has their initial values.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_DAEMON_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_DAEMON_H

#include <stdint.h>
#include <sys/types.h>

enum { NODES = 3 };

/* Above any real process. A daemon's threads have the DAEMON_THREADS numbers from its own on. */
enum { DAEMON_PID = 5000000, DAEMON_THREADS = 10000 };

/* It is never freed. */
struct daemon {
    int node;
    pid_t pid;
    uint64_t paused_until_us; /* as by SIGSTOP */
    bool has_ended;
    bool is_keeper;
    unsigned threads;       /* that it has started */
    struct daemon *earlier; /* that was started before it */
    void *globals;
    struct descriptors *descriptors;
    void (*on_ended)(struct daemon *daemon); /* within daemon_end(); must not wait; or NULL */
};

/* `run` is its main thread. The daemon ends when that returns. */
struct daemon *daemon_start(int node, void *(*run)(void *arg), void *arg);

/*
 * As SIGKILL: none of its fibers runs again, its simulated descriptors close, and
 * fiber_wake(daemon) follows. It does not return if the caller is one of those fibers. Memory and
 * real descriptors are not released.
 */
void daemon_end(struct daemon *daemon);

/* Likewise for all that have been started. The caller must belong to none. */
void daemons_end_all(void);

/* That of the calling fiber, or NULL. */
struct daemon *daemon_current(void);

/* The one that has this process or thread, unless that has ended; or NULL. */
struct daemon *daemon_of_thread(pid_t thread);

#endif
