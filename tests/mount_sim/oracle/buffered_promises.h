/* SPDX-License-Identifier: MIT */
/*
 * buffered_promises.h - when an accepted change must be durable, and when it may be lost.
 *
 * A call *covers* the changes that docs/reference/buffered.md lets it wait for: those that were
 * accepted before it began, and that are in its volume, or of its process, and so on. It must not
 * succeed until each has landed or is known to be lost.
 *
 * Also, a loss needs a cause and a report, and a recall needs a call that may wait.
 */
#ifndef RAFTFS_MOUNT_SIM_BUFFERED_PROMISES_H
#define RAFTFS_MOUNT_SIM_BUFFERED_PROMISES_H

#include "oracle/buffered_changes.h"

bool call_unlocks(const struct call *call);
bool call_removes(const struct call *call);
bool call_syncs_status(const struct call *call);

bool call_covers(const struct call *call, const struct accepted_change *change);

/* Whether it may wait for another node's delegation of this volume. */
bool call_may_recall(const struct call *call, const char *volume);

void buffered_promises_judge(void);

#endif
