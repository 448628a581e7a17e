/* SPDX-License-Identifier: MIT */
/*
 * rw_lock.h - the kernel's sleeping locks, such as an inode's i_rwsem.
 *
 * They are granted in order of arrival, so a waiting writer holds up later readers. No signal ends
 * the wait. A daemon's fiber must not take one, since it may never run again.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_RW_LOCK_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_RW_LOCK_H

/* Zeroed, it is free. */
struct rw_lock {
    unsigned arrived, admitted;
    unsigned readers;
    bool has_writer;
};

void rw_lock_read(struct rw_lock *lock);
void rw_lock_write(struct rw_lock *lock);
void rw_lock_release(struct rw_lock *lock);

/* Whether rw_lock_read() would wait. */
bool rw_lock_blocks_readers(const struct rw_lock *lock);

#endif
