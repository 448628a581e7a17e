/* SPDX-License-Identifier: MIT */
/*
 * process_source.h - all that a process table (process_table.h) reads from the kernel.
 *
 * process_source.c reads /proc. A test that defines these functions itself runs the table, and
 * every rule above it, on made-up processes.
 *
 * Thread: an inquiry's. FACT_PROCESS and FACT_HAS_EXITED never block, so the loop may read them.
 */
#ifndef RAFTFS_FUSE_CALLER_PROCESS_SOURCE_H
#define RAFTFS_FUSE_CALLER_PROCESS_SOURCE_H

#include "fuse/caller/descriptors.h"
#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"

/* Each is the result of the function of that name in process.h. */
enum process_fact {
    FACT_PROCESS,     /* process_id() */
    FACT_PARENT,      /* but -1 if the process has exited or is hidden */
    FACT_SESSION,     /* getsid(2); 0 if that fails */
    FACT_STARTED_US,  /* rounded down to a clock tick */
    FACT_OWNER,       /* a user id */
    FACT_PHASE,       /* enum process_phase */
    FACT_END,         /* enum process_end */
    FACT_LIVE_THREAD, /* a thread id */
    FACT_HAS_EXITED,
    FACT_IS_ZOMBIE,
    FACT_THREAD_COUNT,
    FACT_RUNS,
    PROCESS_FACTS
};

/* `thread` is positive, here and below. */
int64_t process_source_fact(pid_t thread, enum process_fact fact);

/* Calls `each` with all processes, by rising id. False if they cannot be listed. */
bool process_source_list(void (*each)(void *ctx, pid_t process), void *ctx);

/* As their namesakes in descriptors.h and maps.h. */
struct descriptors process_source_descriptors(pid_t thread, enum descriptors_range range,
                                              struct file_filter filter);
struct descriptors process_source_descriptor(pid_t thread, int number, struct file_filter filter);
enum file_order process_source_compare(pid_t a, int number_in_a, pid_t b, int number_in_b);
bool process_source_are_apart(pid_t a, pid_t b);
struct maps process_source_maps(pid_t thread, struct file_filter filter);

#endif
