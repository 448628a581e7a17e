/* SPDX-License-Identifier: MIT */
/* lock_commands.h - what the workloads on locks have in common: their steps, files and faults. */
#ifndef RAFTFS_MOUNT_SIM_LOCK_COMMANDS_H
#define RAFTFS_MOUNT_SIM_LOCK_COMMANDS_H

#include "workloads/plan.h"
#include "workloads/swarm.h"

enum lock_family { FAMILY_FLOCK, FAMILY_PROCESS, FAMILY_OPEN_FILE, FAMILIES };

/* One lock on one descriptor. A length of 0 means to the end; flock(2) ignores the range. */
struct planned_lock {
    enum lock_family family;
    unsigned fd;
    bool is_exclusive;
    unsigned start, length;
};

/* `condition` is "", "&& " or "|| ". */
void lock_commands_take(struct plan_program *p, const char *condition, struct planned_lock lock,
                        bool waits);
void lock_commands_release(struct plan_program *p, struct planned_lock lock);
void lock_commands_test(struct plan_program *p, struct planned_lock lock);

/* Waits for it, but at most so long. The status is the lock's. */
void lock_commands_take_within(struct plan_program *p, struct planned_lock lock, unsigned ms);

/* Adds an initial file that no other program uses. The path is valid until the next call. */
const char *lock_commands_new_file(void);

/* Adds so many faults of any kind, aimed at holders and waiters. */
void lock_commands_faults(unsigned count);

#endif
