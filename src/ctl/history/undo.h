/* SPDX-License-Identifier: MIT */
/* undo.h - offers the `undo` that takes back a run in batches, if the history allows it. */
#ifndef RAFTFS_CTL_UNDO_H
#define RAFTFS_CTL_UNDO_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

/*
 * After a run, complete or not: prints the command that takes it back, or why there is none. A full
 * history can evict what its limits allow, so it asks the history if the caller may read that.
 */
void undo_print_rollback(const struct ctl *ctl, const struct deploy *d);

#endif
