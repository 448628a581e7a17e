/* SPDX-License-Identifier: MIT */
/*
 * fault.h - faults as data: what strikes which node, at which event, and for how long.
 *
 * A fault without a delay begins within its event. So a cut at `proposes LOCK` catches that very
 * command. Faults may overlap.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_CLUSTER_FAULT_H
#define RAFTFS_TESTS_MOUNT_SIM_CLUSTER_FAULT_H

#include "cluster/event.h"

enum fault_kind {
    FAULT_CUT,      /* no message passes, and those on their way are lost */
    FAULT_DELAY,    /* the same, but they arrive afterwards, as TCP delivers them */
    FAULT_DEAF,     /* it receives nothing, but what it sends arrives */
    FAULT_MUTE,     /* what it sends arrives only afterwards, but it receives */
    FAULT_STALL,    /* its commands and entries wait, while heartbeats pass */
    FAULT_LATE,     /* it reconnects; what it had sent arrives afterwards, behind later commands */
    FAULT_PAUSE,    /* its daemon is stopped, as by SIGSTOP */
    FAULT_OUTAGE,   /* all nodes lose the quorum */
    FAULT_ELECTION, /* it becomes the leader, in a new term */
    FAULT_FULL,     /* the disks are full: the leader refuses commands that need space */
    FAULT_SLOW,     /* its disk hangs: nothing is applied */
    FAULT_JUMP,     /* a cut, after which it catches up by a snapshot */
    /* restarts.h */
    FAULT_RESTART,
    FAULT_TOGGLE_LINGER,
    FAULT_PLANNED_STOP,
    FAULT_STOP,
    FAULT_CRASH,
    FAULT_CRASH_STUCK,
    FAULT_CRASH_ALL,
    FAULT_CRASH_KEEPER,
    FAULT_KINDS
};

/* Besides the nodes' numbers, from 0. */
enum { FAULT_AT_EVENT = -1, FAULT_AT_LEADER = -2 };

struct fault {
    enum fault_kind kind;
    int node;
    struct trigger when;
    uint32_t delay_us; /* after that event */
    uint32_t length_ms;
};

/* A row of the table of kinds. Both functions get the fault with its node resolved. */
struct fault_type {
    const char *name; /* one word, for scripts */
    bool has_length;
    bool strikes_all;                         /* its node does not matter */
    void (*begin)(const struct fault *fault); /* it must not wait; may be NULL */
    void (*end)(const struct fault *fault);   /* on the fault's own fiber; may be NULL */
};
extern const struct fault_type fault_types[FAULT_KINDS];

/* Copies it, and counts its events from now on. */
void fault_arm(const struct fault *fault);

/* Lets no further fault begin, and waits until all have ended. */
void faults_finish(void);

/* Once they have: forgets them, and lets new ones begin. */
void faults_forget(void);

/* The faults that have begun, in that order; NULL behind the last. */
struct fault_record {
    struct fault fault; /* with its node resolved */
    uint64_t began_us;
    uint64_t ended_us; /* NEVER while it lasts */
};
const struct fault_record *fault_record(unsigned k);

#endif
