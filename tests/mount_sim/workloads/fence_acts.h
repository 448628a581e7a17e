/* SPDX-License-Identifier: MIT */
/* fence_acts.h - the processes on the silent node of fences.c, and what each can do in a phase. */
#ifndef RAFTFS_MOUNT_SIM_FENCE_ACTS_H
#define RAFTFS_MOUNT_SIM_FENCE_ACTS_H

#include "workloads/lock_commands.h"

enum phase {
    PHASE_SETUP,
    PHASE_BEFORE, /* a moment before the silence */
    PHASE_SILENT,
    PHASE_DOUBT, /* its end is near */
    PHASE_BACK,
    PHASE_SETTLED,
    PHASE_LATE,
    PHASES
};

enum { ACT_FIRST_LOCK_FD = 3, ACT_LOCK_FILES = 3, ACT_MOST_PLAYERS = 9 };

extern const char *const fence_lock_paths[ACT_LOCK_FILES];

/* A process, as far as the plan goes. Any of its steps may fail. */
struct player {
    struct plan_program *program;
    unsigned lock_fds; /* as bits, from ACT_FIRST_LOCK_FD */
    unsigned file;     /* that it locks */
    bool has_thread, has_ended;
};

struct cast {
    int node;
    enum lock_family family;
    unsigned lock_files, idle_one_in;
    uint64_t acts; /* that this seed enables */
    struct player players[ACT_MOST_PLAYERS];
    unsigned count;
};

/* Adds the initial files and the first processes, of which most take a lock. */
void fence_acts_begin(struct cast *cast);

/* It may add a player. */
void fence_acts_add(struct cast *cast, struct player *player, enum phase phase);

/* Opens a file with O_TRUNC, and may leave that to another player. */
void fence_acts_truncate(struct cast *cast, struct player *player);

/* A player's last changes. */
void fence_acts_finish(struct plan_program *p);

/* Through a descriptor that every player has from its start. */
void fence_acts_write(struct plan_program *p);

#endif
