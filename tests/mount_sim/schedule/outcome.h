/* SPDX-License-Identifier: MIT */
/*
 * outcome.h - what a run tells its caller: a trace, a failure, a digest and counts.
 *
 * Each schedule runs in a forked process. The outcome is in shared memory, so it outlives a crash.
 * None of these functions switches fibers or draws a random number.
 */
#ifndef RAFTFS_MOUNT_SIM_OUTCOME_H
#define RAFTFS_MOUNT_SIM_OUTCOME_H

#include <stddef.h>
#include <stdint.h>

/* Each level includes those before it, and is indented further. */
enum trace_level {
    TRACE_NOTHING,
    TRACE_CALLS,    /* system calls, faults, and what the daemons report */
    TRACE_LOG,      /* entries of the log */
    TRACE_REQUESTS, /* requests and replies, events, and what each node applies */
};

extern enum trace_level trace_level;

/* Ends the silence of the preparations. The trace's times count from now. */
void outcome_start_trace(void);

/* Prints one line, after the simulated time. The arguments are evaluated only if it is printed. */
#define trace(level, ...) (trace_level >= (level) ? trace_line(level, __VA_ARGS__) : (void)0)
void trace_line(enum trace_level level, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/*
 * Ends the run as failed. Shrinking preserves the kind of failure: the format, and an errno's name
 * at the text's end. A limit of the simulator itself is reported with the prefix "simulator: ".
 */
[[noreturn, gnu::format(printf, 1, 2)]] void fail(const char *format, ...);

/* The oracle has given up on a part of this run. That is no failure as long as it is rare. */
void outcome_note_undecided(void);

/* So many faults wait for their event or their delay. */
void outcome_note_waiting_faults(unsigned count);

/* Adds the bytes and the simulated time to the digest. They must contain no address or path. */
void digest(const void *data, size_t bytes);

/* Counts that a state was reached, as in tally("delegation", "RECALLED"). */
void tally(const char *group, const char *name);

#endif
