/* SPDX-License-Identifier: MIT */
/*
 * relay.h - inotify(7) across nodes: what others change is told to those who watch it here.
 *
 *     it is applied and visible -> mount_relay() -> queue -> relay thread -> repeater, a process
 *     repeater's system call -> kernel -> FUSE request -> answers.c -> kernel -> inotify's event
 *
 * The kernel shows a name as it was before the change until the repeater's call has changed it: so
 * answers.c shows it to the repeater, and to nobody else. Its requests are known by its process id,
 * wait for nobody, and change nothing.
 *
 * Nothing waits for the relay. The repeater may wait for the lock of a directory, which a local
 * change holds until a majority has it. Changes wait meanwhile, as many as backlog.h has room for;
 * the others are summed up by file (listings.h). While more of them come, telling takes a bounded
 * share of the time. So does looking for watches, which is done after a change only: where nothing
 * is watched, a change costs its place in the queue, and all together cost that share.
 *
 * Threads: the relay's own; answers.c and what it shares under the lock are the loop's.
 */
#ifndef RAFTFS_FUSE_RELAY_RELAY_H
#define RAFTFS_FUSE_RELAY_RELAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fuse/inotify/backlog.h"
#include "fuse/inotify/budget.h"
#include "fuse/inotify/foreign.h"
#include "fuse/inotify/listings.h"
#include "fuse/inotify/watches.h"

struct mount;
struct repeat_order;

/* What the repeater is about to repeat, and how far the kernel has asked for it. */
struct repeated {
    struct foreign change;
    bool greets;   /* it has only to be recognized */
    bool at_shown; /* the name was answered as it was */
    bool to_shown;
    bool reached; /* the change itself has come */
};

struct relay {
    bool started;
    pthread_t thread;
    pthread_mutex_t lock; /* of what follows; held for microseconds */
    pthread_cond_t added;
    struct backlog queue;
    uint64_t version;    /* the highest store_attr.version that was applied */
    uint64_t lost_after; /* the queue lacks changes after this version; or LISTINGS_NONE_LOST */
    bool watched;        /* there are watches: this node's own changes of names count, too */
    bool sleeps;         /* the thread is to be woken for a change */
    bool closing;
    struct repeated now;
    _Atomic(pid_t) repeater; /* 0: there is none */

    /* The thread's own. */
    int socket; /* to the repeater; -1: it is to be started */
    struct repeat_order *order;
    struct backlog due;    /* watched, and still to be told */
    struct backlog missed; /* not known to be watched when they came */
    uint64_t missed_after; /* `missed` lacks changes after this version */
    struct watches watches;
    struct listings listings;
    bool outdated;      /* the listings lack changes that were lost */
    uint64_t sorted_us; /* when changes were last taken from the queue */
    uint64_t looked_us;
    struct budget looking;
    struct budget telling;
};

static inline bool relay_is_repeater(struct relay *relay, pid_t thread)
{
    return thread > 0 && thread == atomic_load(&relay->repeater);
}

void relay_init(struct mount *m);

/* Once the mount is there; it does without a relay where /proc does not show it. */
void relay_start(struct mount *m);

/* While the loop still answers. */
void relay_stop(struct mount *m);
void relay_free(struct mount *m);

#endif
