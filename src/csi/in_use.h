/* SPDX-License-Identifier: MIT */
/*
 * in_use.h - which hosts have a claim mounted, so that DeleteVolume can refuse.
 *
 * Each driver keeps the directory kubernetes/.mounts/MEMBER@NODE equal to its mount table. It has a
 * *mount record* for each claim that is bound there: a file with the claim's name, which holds the
 * oldest target. One file for each, since a full disk still allows a removal. Binds of an earlier,
 * dead mount do not count.
 *
 * A thread compares the two when the table changes, and every few seconds, since a write may have
 * failed or --restore may have brought old records back. It writes only what differs. Publishing
 * and unpublishing do not involve it, so they never wait for it. The records therefore lag, and the
 * refusal is a best effort.
 *
 * Only records of a member that is up count, so a lost host keeps no claim from being deleted. A
 * lock or an ephemeral file would do that too, but would end with the driver, unlike its binds.
 */
#ifndef RAFTFS_CSI_IN_USE_H
#define RAFTFS_CSI_IN_USE_H

#include "csi/volume.h"

/* Starts the thread. Once, before the first call. `node` must last. */
void in_use_start(const char *node);

/*
 * FAILED_PRECONDITION if a host has this claim mounted. Also removes the records of former members.
 * Thread: a call's, which has found the volume.
 */
bool in_use_require_none(const struct volume *volume, struct reply *reply);

#endif
