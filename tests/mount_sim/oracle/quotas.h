/* SPDX-License-Identifier: MIT */
/*
 * quotas.h - which calls may fail with EDQUOT.
 *
 * The store counts what a volume uses, and its unit tests check that. A mount never decides that a
 * change of the tree exceeds a quota. So the log must have refused that very change.
 */
#ifndef RAFTFS_MOUNT_SIM_ORACLE_QUOTAS_H
#define RAFTFS_MOUNT_SIM_ORACLE_QUOTAS_H

#include "schedule/history.h"

bool quota_explains(const struct call *call);

#endif
