/* SPDX-License-Identifier: MIT */
/*
 * in_use.h - what other hosts' mount records (mount_records.h) forbid: a second host for a
 * single-node volume, and the deletion of a claim.
 *
 * A publish *takes* a volume by writing its record, on the condition that the other hosts' records
 * are as it has read them. A silent host's pods can resume, so its record holds the volume for as
 * long as its member belongs to the cluster.
 *
 * A deletion ignores the records of a member that the leader reports as down, so a lost host keeps
 * no claim from being deleted. Both remove the records of former members.
 *
 * Thread: a call's, which has found the volume.
 */
#ifndef RAFTFS_CSI_IN_USE_H
#define RAFTFS_CSI_IN_USE_H

#include "csi/mount_records.h"

/* Which mounts on other hosts keep a volume from being published. */
enum in_use_conflict { IN_USE_NONE, IN_USE_WRITERS, IN_USE_ALL };

/*
 * Before a bind. FAILED_PRECONDITION if there is a conflict. After a success, bind the volume or
 * give up, and then call mount_records_end_intent().
 */
[[nodiscard]] bool in_use_take(const struct volume *volume, const char *target, bool is_read_only,
                               enum in_use_conflict conflict, struct intent *intent,
                               struct reply *reply);

/* FAILED_PRECONDITION if a host has this claim mounted, or is about to mount it. */
[[nodiscard]] bool in_use_require_none(const struct volume *volume, struct reply *reply);

#endif
