/* SPDX-License-Identifier: MIT */
/*
 * group.h - gives a volume to a pod's fsGroup, as Kubernetes' policy OnRootMismatch does.
 *
 * The root changes last, so it shows that the tree is done, and an interrupted call is repeated.
 * Pods may change the tree meanwhile. Each file is therefore changed through a descriptor, which
 * cannot turn into a link to the host's files.
 *
 * Thread: a call's.
 */
#ifndef RAFTFS_CSI_GROUP_H
#define RAFTFS_CSI_GROUP_H

#include "csi/volume.h"

/* `group` is the kubelet's text: a number, or empty for a pod without fsGroup. */
bool group_apply(const struct volume *volume, const char *group, struct reply *reply);

#endif
