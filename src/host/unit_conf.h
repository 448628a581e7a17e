/* SPDX-License-Identifier: MIT */
/*
 * unit_conf.h - checks /etc/raftfs/NAME.conf, the environment file of the systemd unit.
 *
 * systemd skips a line such as `export OPTIONS=...`, or one that starts with a byte order mark. The
 * node would start without its options, and bootstrap a cluster of its own without a key.
 */
#ifndef RAFTFS_UNIT_CONF_H
#define RAFTFS_UNIT_CONF_H

#include <stdbool.h>

/*
 * False, with the line logged, if the file sets OPTIONS or MOUNTPOINT in a way that has no effect.
 * A file that only systemd can read passes.
 */
bool unit_conf_is_valid(const char *path);

#endif
