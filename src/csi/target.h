/* SPDX-License-Identifier: MIT */
/*
 * target.h - the bind mount of a volume at a *target*, the path that the kubelet has chosen.
 *
 * The bind is made from the volume's descriptor, and gets its flags before it is attached. So it is
 * never writable for a moment, and the flags reach the host's namespace, as a remount's would not.
 * The target's parent is the kubelet's own, and may have links; the target itself may not be one.
 *
 * Thread: a call's.
 */
#ifndef RAFTFS_CSI_TARGET_H
#define RAFTFS_CSI_TARGET_H

#include <sys/statvfs.h>

#include "csi/volume.h"

/* `attributes` are MOUNT_ATTR_ flags. Replaces a bind whose daemon or directory is gone. */
bool target_publish(const char *path, const struct volume *volume, uint64_t attributes,
                    struct reply *reply);

/* Finds out whether the volume is published at this target. */
bool target_has_volume(const char *path, const struct volume *volume, bool *has,
                       struct reply *reply);

/* FAILED_PRECONDITION if the volume is published on this host. */
bool target_require_unused(const struct volume *volume, struct reply *reply);

/*
 * Works on a mount that is dead or hangs. But if the volume was buffered when it was published, it
 * succeeds only once its changes are durable, or the mount is gone (flush.h).
 */
bool target_unpublish(const char *path, struct reply *reply);

/* NOT_FOUND unless the volume is published there. */
bool target_statvfs(const char *path, const struct volume *volume, struct statvfs *out,
                    struct reply *reply);

#endif
