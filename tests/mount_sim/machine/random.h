/* SPDX-License-Identifier: MIT */
/*
 * random.h - the simulator's only source of chance.
 *
 * A *stream* is a sequence of numbers that depends on three things alone: the schedule's timing,
 * the kind of choice, and for whom it is made. So an added or removed choice shifts only its own
 * stream. A kind is any text, and needs no declaration. `who` is a node, a process or 0, and never
 * an address.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_RANDOM_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_RANDOM_H

#include <stdint.h>

/* Starts all streams anew. A generator of schedules passes its seed. */
void random_begin(uint64_t timing);

/* The stream's next number, from 0 to below - 1; 0 if `below` is 0. */
uint64_t random_below(const char *kind, uint64_t who, uint64_t below);

/* True once in so many times; never for 0. */
bool random_chance(const char *kind, uint64_t who, unsigned one_in);

/* One of the listed numbers. */
#define RANDOM_ONE_OF(kind, who, ...)               \
    ((const unsigned[]){__VA_ARGS__})[random_below( \
        kind, who, sizeof((unsigned[]){__VA_ARGS__}) / sizeof(unsigned))]

/* A number for `who` that stands for this text and that number. */
uint64_t random_key(const char *text, uint64_t number);

#endif
