/* SPDX-License-Identifier: MIT */
/*
 * deadlines.h - whether a writer has met the conditions of "Whole values" and "No empty value" in
 * docs/reference/consistency.md.
 *
 * Times are those at which the daemon has read and answered requests. The limits here are somewhat
 * below the documented ones, since its timers start a little earlier.
 */
#ifndef RAFTFS_MOUNT_SIM_DEADLINES_H
#define RAFTFS_MOUNT_SIM_DEADLINES_H

#include "oracle/actions.h"

enum { WHOLE_VALUE_BYTES = 1 << 20 };

/* Nothing allowed its rewrite to end between that write, or with NULL its open, and its last. */
bool deadlines_keep_rewrite(const struct name_group *group, const struct use *use,
                            const struct action *since);

/* The opposite: an fsync or a long pause has surely ended the rewrite before this write. */
bool deadlines_have_ended_rewrite(const struct call *write);

/* Nothing allowed its truncation to be committed without a write. */
bool deadlines_keep_deferred(const struct name_group *group, const struct use *use);

#endif
