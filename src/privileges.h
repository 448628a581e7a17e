/* SPDX-License-Identifier: MIT */
/*
 * privileges.h - what the daemon keeps of root's power.
 *
 *     CAP_SYS_ADMIN         to mount, to unmount, and to answer for everybody's files
 *     CAP_SYS_PTRACE        to read in /proc the groups and open files of those who ask, and under
 *                           hidepid= that they are there
 *     CAP_DAC_OVERRIDE      to use a data directory, or a key file, that another user owns
 *     CAP_NET_BIND_SERVICE  to listen on a port below 1024
 *     CAP_SYS_RESOURCE      to use the blocks that a file system keeps for root, as ever
 *
 * The replayer (fuse/inotify/replayer.h) keeps CAP_DAC_OVERRIDE to replay changes in
 * everybody's directories, and on a read-only mount CAP_SYS_ADMIN to clone it.
 *
 * All else is dropped, for good, and so is what a program could win by being executed. An ordinary
 * user's daemon has nothing to drop, and needs fusermount3's power.
 */
#ifndef RAFTFS_PRIVILEGES_H
#define RAFTFS_PRIVILEGES_H

#include <stdbool.h>
#include <stdint.h>

extern const uint64_t privileges_of_daemon;
uint64_t privileges_of_replayer(bool read_only);

/* Before the first thread is made. 0 or a negative errno. */
int privileges_drop(uint64_t kept);

/* Whether this process has that CAP_… in effect. */
bool privileges_have(int capability);

#endif
