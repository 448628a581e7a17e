/* SPDX-License-Identifier: MIT */
/*
 * level_hold.h - keeps a plain restart from ending the way back to the previous release.
 *
 * Such a restart keeps the daemon's options. If -o max_level is only in the conf file, the new
 * binary raises the feature level, which is final. The daemon cannot refuse that itself: it is the
 * previous release.
 */
#ifndef RAFTFS_CTL_CLUSTER_LEVEL_HOLD_H
#define RAFTFS_CTL_CLUSTER_LEVEL_HOLD_H

/* `process` is the directory in /proc of the node's daemon. An exit status; a refusal is printed.
 */
int level_hold_check(const char *node, const char *process);

#endif
