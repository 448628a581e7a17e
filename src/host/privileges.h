/* SPDX-License-Identifier: MIT */
/*
 * privileges.h - the capabilities that the daemon keeps when it runs as root.
 *
 *     CAP_SYS_ADMIN         to mount, to unmount, and to serve all users
 *     CAP_SYS_PTRACE        to read callers' groups and open files in /proc, also under hidepid=
 *     CAP_DAC_OVERRIDE      to use a data directory or a key file that another user owns
 *     CAP_NET_BIND_SERVICE  to listen on a port below 1024
 *     CAP_SYS_RESOURCE      to use the blocks that a filesystem reserves for root
 *
 * The replayer (fuse/inotify/replayer.h) keeps CAP_DAC_OVERRIDE to replay changes in all users'
 * directories, and on a read-only mount CAP_SYS_ADMIN to clone it.
 *
 * All others are dropped permanently, and cannot be regained by executing a program. An ordinary
 * user's daemon has nothing to drop, and needs the set-user-ID fusermount3.
 */
#ifndef RAFTFS_PRIVILEGES_H
#define RAFTFS_PRIVILEGES_H

#include <stdint.h>

extern const uint64_t privileges_of_daemon;
uint64_t privileges_of_replayer(bool read_only);

/* Before the first thread is made. 0 or a negative errno. */
int privileges_drop(uint64_t kept);

/* Whether this process has that CAP_… in effect. */
bool privileges_have(int capability);

#endif
