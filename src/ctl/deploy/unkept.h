/* SPDX-License-Identifier: MIT */
/*
 * unkept.h - what a plan destroys that the history cannot keep, so that undo cannot restore it.
 *
 * It predicts that from the history's limits: the caller may not be able to read the history. If
 * this mount keeps none, it assumes a member with the default size.
 */
#ifndef RAFTFS_CTL_UNKEPT_H
#define RAFTFS_CTL_UNKEPT_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

enum { HISTORY_KEPT_BYTES = 1024 * 1024 }; /* of the largest value that it keeps */

struct unkept {
    const char *text; /* a clause that starts with a verb, until the next call; NULL: nothing */
    bool is_certain;  /* else the history may have enough space */
};

/* Of the plan's first `count` changes. */
struct unkept unkept_find(const struct ctl *ctl, const struct deploy *plan, size_t count);

/* Warns of each loss, before the plan is applied. It never asks. */
void unkept_warn(const struct ctl *ctl, const struct deploy *plan);

/* Whether this mount records changes now. */
bool unkept_has_history(const struct ctl *ctl);

#endif
