/* SPDX-License-Identifier: MIT */
/*
 * lock_record.h - a record of the locked descriptors that outlasts the daemon.
 *
 * A process can outlive the daemon that granted its lock, and use paths in the next mount. The
 * kernel keeps no FUSE locks, so only this record tells the next daemon which descriptors of the
 * dead mount were locked (previous_holders.h). It is an array of entries, one for each handle that
 * holds a lock or has lost one, in
 *
 *     /dev/shm/raftfs-locks.DEVICE.HASH.RANDOM
 *
 * with the mount's device number and a hash of its mount point. It is not in the data directory: it
 * must outlast a replaced one, never wait for a stalled disk, and end with the processes at a
 * reboot. The first lock creates it. It is removed when the daemon stops without a holder, or when
 * another mount gets the device number, which proves that no descriptor of the old one is left.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_LOCK_RECORD_H
#define RAFTFS_FUSE_FENCE_LOCK_RECORD_H

#include <stdint.h>
#include <sys/types.h>

enum { LOCK_RECORD_PATH_BYTES = 96 };

/* A stored format: later releases read it. All zero in a free slot. */
struct lock_record_entry {
    uint64_t nodeid;
    uint64_t ino;    /* differs for an alias (file/inode.h); /proc shows either */
    uint32_t access; /* O_ACCMODE */
    uint32_t unused;
};

struct lock_record;

/* Removes the records of earlier mounts that had this device number. */
struct lock_record *lock_record_open(const char *mountpoint, dev_t device);
void lock_record_close(struct lock_record *record); /* NULL is allowed */

/* Returns the entry's slot; 0 if it cannot be written, which `health:` reports. */
uint32_t lock_record_add(struct lock_record *record, const struct lock_record_entry *entry);
void lock_record_remove(struct lock_record *record, uint32_t slot);

/* Calls `found` for each entry that earlier mounts of this user have left at the mount point. */
typedef void lock_record_fn(void *ctx, const char *path, dev_t device,
                            const struct lock_record_entry *entry);
void lock_record_read_earlier(const char *mountpoint, lock_record_fn *found, void *ctx);

#endif
