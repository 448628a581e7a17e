/* SPDX-License-Identifier: MIT */
/*
 * solo_state.h - what the files behind solo.h share.
 *
 *     solo.c           setup and teardown: the store, the loop and the mount
 *     solo_backend.c   backend.h on the loop's thread, and the switches that tests set
 *     solo_apply.c     the apply thread, its record of commands, and another node's changes
 */
#ifndef RAFTFS_TESTS_SOLO_STATE_H
#define RAFTFS_TESTS_SOLO_STATE_H

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>

#include "backend.h"
#include "base/list.h"
#include "solo.h"

#include <cmocka.h>

/* One thing for the apply thread to do; what a change came to then goes to the loop. */
struct job {
    struct inbox_item item;
    struct job *next;
    struct backend_change *change; /* NULL: another node's */
    struct buf *command;
    int status;
    struct store_result result;
    struct store_result *elsewhere; /* another node's, */
    bool *finished;
};

struct solo_inside {
    pthread_mutex_t lock;
    pthread_cond_t cond;
    bool stopping;
    bool held;
    unsigned may_apply; /* so many changes pass although they are held */
    bool barriers_held;
    unsigned may_pass; /* nevertheless */
    atomic_bool current;
    atomic_bool leaderless;
    int change_status;
    int barrier_status;
    unsigned barriers_asked;
    char leader[128];
    bool unmounted;
    unsigned snapshots;
    char second[128]; /* what the member node2 is; empty: removed */
    unsigned sleepers;

    struct job *jobs; /* in order */
    pthread_t apply_thread;

    uv_loop_t loop; /* from here on: as long as it is mounted */
    pthread_t loop_thread;
    struct inbox inbox;
    struct list barriers;
    struct inbox_item passing; /* on its way to let them pass */
    bool passes;

    struct backend backend;
    uint64_t index;
    uint64_t session[2]; /* this node's and another's */
    uint64_t seq[2];
    bool has_gap; /* see solo_leave_gap() */

    struct solo_applied applied[SOLO_MAX_COMMANDS];
    unsigned count;
    unsigned forgotten;
};

void solo_backend_init(struct solo *s);

void *solo_apply_thread(void *arg);
void solo_add_job(struct solo_inside *in, struct job job);

/* `who` is 0 for this node, and 1 for the other. */
struct store_result solo_apply(struct solo *s, struct buf *command, int who);

/* Under the lock. */
void solo_record(struct solo_inside *in, const struct buf *encoded, int status);

#endif
