/* SPDX-License-Identifier: MIT */
/*
 * journal.h - whether a directory is on ext4 without a journal.
 *
 * There fsync(2) writes a file's data and its block of the inode table. It leaves out the bitmaps
 * and group descriptors, freed inodes, and the extent blocks of the other inodes in that block. So
 * after a power cut, synced files own inodes and blocks that count as free or as another file's.
 *
 * syncfs(2) writes those, but is no cure, even before and after every sync. An inode can still
 * reach the disk before the extent block that it points to, and after a power cut between the two,
 * e2fsck clears extents that were synced long before. So the node only reports such a disk.
 *
 * Any thread.
 */
#ifndef RAFTFS_DISK_JOURNAL_H
#define RAFTFS_DISK_JOURNAL_H

enum journal_state {
    JOURNAL_UNKNOWN,     /* as on ext4 without /sys */
    JOURNAL_NOT_MISSING, /* ext4 with a journal, or another file system */
    JOURNAL_MISSING,
};

[[nodiscard]] enum journal_state journal_state_of(const char *dir);

#endif
