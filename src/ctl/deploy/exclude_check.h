/* SPDX-License-Identifier: MIT */
/*
 * exclude_check.h - finds a pattern of --exclude that was written as a path.
 *
 * Patterns start below the directory, so for the directory app, app/sub does not protect sub.
 */
#ifndef RAFTFS_CTL_EXCLUDE_CHECK_H
#define RAFTFS_CTL_EXCLUDE_CHECK_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

/*
 * Refuses a plan that changes what such a pattern was meant to protect. `source` is the local
 * directory, or NULL. Returns an exit status, and has reported.
 */
[[nodiscard]] int exclude_check(const struct ctl *ctl, const struct deploy *d, const char *source);

#endif
