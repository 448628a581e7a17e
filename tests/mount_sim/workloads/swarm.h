/* SPDX-License-Identifier: MIT */
/*
 * swarm.h - options and faults for a plan.
 *
 * Each seed enables only a few kinds of faults and a few events, so that rare combinations are not
 * crowded out. A fault is armed at the start or at one of the programs' weak spots (plan.h).
 */
#ifndef RAFTFS_MOUNT_SIM_SWARM_H
#define RAFTFS_MOUNT_SIM_SWARM_H

#include <stdint.h>

/* An event at which faults are aimed, without its subject. */
struct aim {
    const char *event;   /* "proposes WRITE" */
    unsigned most_count; /* how often it typically happens in a run */
};

/* Those that strike links, leaders and disks, and leave the daemons alive. NULL ends the list. */
extern const char *const swarm_cluster_faults[];

/* Adds the options that concern every workload. */
void swarm_options(void);

/* Adds so many faults, after the programs. NULL ends `kinds`, and an empty row ends `aims`. */
void swarm_faults(unsigned count, const char *const *kinds, const struct aim *aims);

/* A fault's length: below, around or beyond the deadlines of the mount. */
unsigned swarm_length_ms(void);

/* A random subset of so many things, as bits. It is not empty, and mostly small. */
uint64_t swarm_subset(unsigned count);

/* One of a subset's members. */
unsigned swarm_member(uint64_t subset);

#endif
