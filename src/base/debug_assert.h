/* SPDX-License-Identifier: MIT */
/*
 * debug_assert.h - assertions that only a test build (meson.build) evaluates.
 *
 * assert() is in every build, and guards what a node must not outlive. These are for rules that are
 * checked too often for that, or whose breach need not end a user's node. Other builds compile the
 * condition, so that it cannot become outdated, and emit no code for it. It must change nothing.
 *
 * thread.h has two more, for the thread or the lock that a header names.
 *
 * Any thread.
 */
#ifndef RAFTFS_BASE_DEBUG_ASSERT_H
#define RAFTFS_BASE_DEBUG_ASSERT_H

#include <assert.h>

#ifdef RAFTFS_HOOKS
#define debug_assert(condition) assert(condition)
#else
#define debug_assert(condition) ((void)(0 && (condition)))
#endif

/* For a counter that must not pass zero; they give its new value. Arguments are evaluated twice. */
#define count_down_by(counter, amount) (debug_assert((counter) >= (amount)), (counter) -= (amount))
#define count_down(counter)            (debug_assert((counter) > 0), --(counter))

#endif
