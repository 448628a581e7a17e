/* SPDX-License-Identifier: MIT */
/* losses.h - asks before an undo that cannot itself be undone, or that removes all of its path. */
#ifndef RAFTFS_CTL_LOSSES_H
#define RAFTFS_CTL_LOSSES_H

#include "ctl/history/history.h"

/* `plan` restores the path to `index`. Returns as question_confirm() does. */
int losses_confirm(const struct history_path *h, const struct deploy *plan, uint64_t index);

/* Whether the plan deletes the path, or all that is in it. Before it is applied. */
bool losses_remove_all(const struct history_path *h, const struct deploy *plan);

#endif
