/* SPDX-License-Identifier: MIT */
/*
 * rollback.h - stops a run in batches on a signal, and prints the `undo` commands that follow one.
 *
 * A run stops half way only if it can say so; otherwise it finishes. A printed command restores all
 * or nothing, so it never has --skip-missing, which would mix two versions of the tree.
 */
#ifndef RAFTFS_CTL_ROLLBACK_H
#define RAFTFS_CTL_ROLLBACK_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

/* For deploy.stops, after signals_defer(). */
bool rollback_stops(const struct deploy *d);

/* After a run that is complete: says so if the exit status will not. */
void rollback_confirm_completion(const struct ctl *ctl, const struct deploy *d);

/* How much this node's history has of the tree before a run. */
enum rollback_record { ROLLBACK_UNKNOWN, ROLLBACK_WHOLE, ROLLBACK_PARTIAL };

/* After a run that has changed something: the command that takes it back, or why there is none. */
void rollback_print(const struct ctl *ctl, const struct deploy *d, enum rollback_record record);

#define ROLLBACK_LAST UINT64_MAX /* as an index: --last */

/* Prints "COMMAND: to PURPOSE: raftfsctl undo ...", with the excludes of the running command. */
void rollback_print_undo(const struct ctl *ctl, const struct deploy *d, const char *purpose,
                         const char *key, uint64_t index, const char *options);

#endif
