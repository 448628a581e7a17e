/* SPDX-License-Identifier: MIT */
/*
 * restarts.h - the faults that replace a daemon, and what the oracle learns of them.
 *
 *     restart         in place
 *     toggle-linger   the same, and it turns -o linger off, or on again
 *     planned-stop    SIGTERM with -o stop=linger
 *     stop            SIGTERM without it
 *     crash           SIGKILL, which crash_points.c can aim between any two updates of the ledger
 *     crash-stuck     the same, but the process cannot exit meanwhile, so the keeper fails requests
 *     crash-all       the same for daemon and keeper, which is like a crash without -o linger
 *     crash-keeper    the same for the keeper alone
 *
 * Every daemon starts with -o linger=LINGER_MS. No next one starts until the fault's length has
 * passed, and the fault ends once one serves.
 *
 * A *gap* lasts from when a serving daemon takes a signal or is killed, until one serves again.
 * Further faults can strike meanwhile. The event `loses daemon` comes when the first has ended.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_RESTARTS_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_RESTARTS_H

#include <sys/types.h>

#include "base/list.h"
#include "cluster/fault.h"
#include "cluster/interventions.h"

struct host;

enum { LINGER_MS = 30 * 1000 };

enum gap_cause { GAP_RESTART, GAP_PLANNED_STOP, GAP_STOP, GAP_CRASH };

struct gap {
    struct list_link link;
    int node;
    enum gap_cause cause; /* without -o linger, a planned stop is GAP_STOP */
    uint64_t began_us;
    uint64_t gone_us;        /* when that daemon ended; NEVER: it has refused to restart */
    uint64_t served_us;      /* NEVER while the gap lasts */
    unsigned crashes;        /* of that daemon and later ones */
    uint64_t stuck_until_us; /* or 0 */
    bool lacked_keeper;      /* at some time, no keeper had the mount */
    bool precedes_init;      /* it began before INIT was answered */
    unsigned interventions;  /* their ENDS_ bits (interventions.h) */
    dev_t device;            /* of the mount before it */

    /* What the daemons have made of it. */
    bool is_continued; /* the session goes on, with its locks */
    bool keeps_mount;
    bool was_left_to_keeper; /* one was running when the first daemon ended */
    bool has_failed;         /* a daemon has exited with an error */
};

extern struct list gaps; /* by their beginning */

/* Whether the node's locks have ended in a gap that overlaps these times. A stop counts too. */
bool restarts_crashed_between(int node, uint64_t from_us, uint64_t until_us);

/* The same for its mount, and so for its buffered changes. */
bool restarts_unmounted_between(int node, uint64_t from_us, uint64_t until_us);

/* The same for any gap. */
bool restarts_paused_between(int node, uint64_t from_us, uint64_t until_us);

/* Whether an intervention has ever damaged a queue of the node. */
bool restarts_damaged_queue(int node);

/* When a daemon of the node has last warned that an earlier one's queue may be lost; or 0. */
uint64_t restarts_warned_us(int node);

/* ---- For cluster/ ---- */

/* Rows of fault_types. */
void restarts_begin(const struct fault *fault);
void restarts_end(const struct fault *fault);

/* host.c tells of a daemon's life. `exit_status` is -1 if it has not exited by itself. */
void restarts_note_serving(struct host *host);
void restarts_note_ended(struct host *host, int exit_status);

void restarts_note_intervention(int node, unsigned ends);

/* A daemon that a fault has struck within its own fiber ends here, or in a moment. */
void restarts_die_if_killed(void);

#endif
