/* SPDX-License-Identifier: MIT */
/* unkept.h - what a plan destroys that the history cannot keep, so that undo cannot restore it. */
#ifndef RAFTFS_CTL_UNKEPT_H
#define RAFTFS_CTL_UNKEPT_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

enum { HISTORY_KEPT_BYTES = 1024 * 1024 }; /* of the largest value that it keeps */

/* A clause that starts with a verb, valid until the next call; or NULL if there is nothing. */
const char *unkept_describe(const struct ctl *ctl, const struct deploy *plan);

#endif
