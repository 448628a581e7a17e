/* SPDX-License-Identifier: MIT */
/* fiber_state.h - what the files of machine/ know of a fiber. */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_FIBER_STATE_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_FIBER_STATE_H

#include "machine/daemon.h"
#include "machine/fiber.h"
#include "machine/stack.h"

enum fiber_phase { FIBER_FREE = 0, FIBER_LIVES, FIBER_AWAITS_JOIN };

struct fiber {
    enum fiber_phase phase;
    uint64_t due_us;
    const void *awaited;
    struct daemon *daemon; /* or NULL */
    pid_t thread;
    uint64_t who;                  /* for its random streams */
    bool is_joinable, is_detached; /* only threads are either */
    bool is_preemptible;           /* whenever it unlocks a mutex */
    void *(*run)(void *arg);
    void *arg;
    struct stack stack;
    char *thread_locals; /* while another fiber runs */
};

extern struct fiber *fiber_current;

/* A further thread of the daemon. It runs after the caller's next wait at the earliest. */
struct fiber *fiber_start_in(struct daemon *daemon, const char *name, void *(*run)(void *arg),
                             void *arg);

/* Wakes so many of those that wait for it in the caller's daemon. */
void fiber_wake_own(const void *what, unsigned most);

/* It does not return if the caller is one of them. */
void fibers_end_all(const struct daemon *daemon);

/* The fiber with this thread ID, or NULL. */
struct fiber *fiber_of_thread(pid_t thread);

/* daemon.c: notes the initial values of the globals; brings this daemon's into place. */
void daemons_init(void);
void daemon_load_globals(struct daemon *daemon);

#endif
