/* SPDX-License-Identifier: MIT */
/*
 * system.h - what else a daemon asks of its host: its user, chance, and the disk.
 *
 * The answers are the same on every host. Files are real, but nothing is synced or locked.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_SYSTEM_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_SYSTEM_H

/* Before SQLite is used. */
void system_init(void);

/* After random_begin(): chooses how often each path of base/rare.h is taken. */
void system_choose_rare_paths(void);

#endif
