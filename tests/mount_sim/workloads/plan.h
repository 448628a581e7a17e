/* SPDX-License-Identifier: MIT */
/*
 * plan.h - how a workload writes the text of a schedule.
 *
 *     struct plan_program *shell = plan_program(node, "v");
 *     plan_step(shell, "open 3 a O_WRONLY|O_TRUNC");
 *     plan_weak_spot(shell);
 *     plan_step(shell, "&& write 3 %s", plan_token());
 *
 * There is one plan at a time. All its choices follow from the seed. C does not define the order in
 * which it evaluates arguments, so make at most one choice in the arguments of a call.
 */
#ifndef RAFTFS_MOUNT_SIM_PLAN_H
#define RAFTFS_MOUNT_SIM_PLAN_H

#include <stdint.h>

#include "base/array.h"

enum { PLAN_NAME_BYTES = 8, PLAN_TOKEN_BYTES = 2 };

struct plan_program {
    char name[PLAN_NAME_BYTES]; /* p1, p2, ... */
    int node;
    struct array lines; /* of char *; NULL is a weak spot */
};

/* ---- Choices ---- */

/* From 0 to below - 1. */
unsigned plan_below(uint64_t below);

/* True once in so many times; never for 0. */
bool plan_chance(unsigned one_in);

/* One of the listed numbers. */
#define PLAN_ONE_OF(...) \
    ((const unsigned[]){ \
        __VA_ARGS__})[plan_below(sizeof((unsigned[]){__VA_ARGS__}) / sizeof(unsigned))]

/* Microseconds below `most_us`. Each order of magnitude from 1 ms on is about equally likely. */
unsigned plan_any_us(unsigned most_us);

/* Data for a write, different from the last 259. Valid until the next call. */
const char *plan_token(void);

/* ---- Text ---- */

/* A line that is not indented: an option, an initial name or a fault. */
void plan_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* One that starts by itself, in a session of its own. `directory` may be NULL. */
struct plan_program *plan_program(int node, const char *directory);

/* One that `parent` starts, by a step of these words and its name: "fork", "&& run", "thread". */
struct plan_program *plan_child(struct plan_program *parent, const char *words);

void plan_step(struct plan_program *program, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Here, before the program's next step, a fault would hurt (swarm.h). */
void plan_weak_spot(struct plan_program *program);

/* One of the weak spots, for the caller to fill with an allocated line; NULL if none is left. */
char **plan_take_weak_spot(int *node);

/* ---- For workloads.c ---- */

void plan_begin(uint64_t seed);

/* Its first line is the timing. The caller frees it. */
char *plan_finish(void);

#endif
