/* SPDX-License-Identifier: MIT */
/*
 * host.h - checks and preparations of the host, before a node starts. Main thread.
 */
#ifndef RAFTFS_HOST_H
#define RAFTFS_HOST_H

#include <stddef.h>

/*
 * Refuses to create a data directory below a mount point of /etc/fstab that is not mounted: the
 * node would start empty on the disk beneath, and bootstrap or rejoin from there. 0, or -ENODEV
 * with a line in `why`.
 */
int host_check_data_disk(const char *data_dir, char *why, size_t why_bytes);

/*
 * Makes the empty directory beneath the mount immutable (chattr +i), so that writes fail while the
 * node is down, also after a reboot. Needs capabilities that the daemon drops. A failure is
 * reported through host/degraded.h. With `is_covered`, a mount is there already.
 */
void host_protect_mountpoint(const char *mountpoint, bool is_covered);

/* Reports, through host/degraded.h, what a sandbox or container withholds from a mount. */
void host_check_sandbox(void);

#endif
