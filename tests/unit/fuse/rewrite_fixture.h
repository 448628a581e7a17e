/* SPDX-License-Identifier: MIT */
/*
 * rewrite_fixture.h - drives rewrites of the file "f" step by step, from Python children and from
 * another node. No rewrite ends by time unless a test lets it, so a request that waits when it
 * should not never returns.
 */
#ifndef RAFTFS_TESTS_REWRITE_FIXTURE_H
#define RAFTFS_TESTS_REWRITE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include "solo.h"

#include <cmocka.h>

extern uint64_t counted; /* by the last of the count_ functions */

const char *ask(struct solo_child *child, const char *line);
struct solo_child *start(struct solo *s);
void end(struct solo_child *child);
void let_writers_idle(struct solo *s);
void count_parked(struct solo *s);
void count_timeouts(struct solo *s);
void count_running(struct solo *s);
void await(struct solo *s, void (*count)(struct solo *s), uint64_t want);
void prepare(struct solo *s);
struct store_attr attr_of(struct solo *s);
void expect_at_rest(struct solo *s, const char *value);
int begin_elsewhere(struct solo *s, const char *text);
void append_elsewhere(struct solo *s, const char *text);
void add_part_elsewhere(struct solo *s, const char *text); /* by a write that is no rewrite's */
void end_elsewhere(struct solo *s);

#endif
