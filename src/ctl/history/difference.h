/* SPDX-License-Identifier: MIT */
/*
 * difference.h - prints how two versions of a path differ. diff(1) compares their content.
 *
 * A version's mode is 0 if the path does not exist, and its data NULL if that is too large. If the
 * old one has a `source`, its content is known to be the present one. If it has a `source_inode`
 * instead, it is a backup's, and large content is known to differ.
 */
#ifndef RAFTFS_CTL_DIFFERENCE_H
#define RAFTFS_CTL_DIFFERENCE_H

#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"

/* `origin` says where the old one is from. JSON gets both. Returns an exit status. */
[[nodiscard]] int difference_print(const struct ctl *ctl, const char *origin, const char *path,
                                   const struct deploy_entry *old, const struct deploy_entry *now);

bool difference_exists(const struct deploy_entry *old, const struct deploy_entry *now);

#endif
