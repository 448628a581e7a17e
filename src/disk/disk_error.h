/* SPDX-License-Identifier: MIT */
/*
 * disk_error.h - names the error of a failed write or creation, and says what to do about it.
 *
 * A node behaves as on a full disk whenever it cannot create a file, and as on a stalled one while
 * a write keeps failing. But freeing space or waiting would not help with most such errors.
 *
 * Any thread.
 */
#ifndef RAFTFS_DISK_DISK_ERROR_H
#define RAFTFS_DISK_DISK_ERROR_H

/* Static strings. Both are NULL if there is no error, or the disk is simply full. */
struct disk_error {
    const char *name;
    const char *remedy; /* begins in lower case */
};

/* In place of an errno: the kernel says ENOSPC for this too. */
enum { DISK_NO_INODES = 4096 };

/* Just after a creation in `dir` has returned this status: the same, or -DISK_NO_INODES. */
int disk_error_refine(int status, const char *dir);

/* What keeps this process from creating a file in `dir` now, if it has a remedy of its own; else 0.
 */
int disk_error_probe(const char *dir);

/* What to do about this negative errno, for any file of a node; begins in lower case. Pure. */
const char *disk_error_remedy(int status);

/* `status` is 0, a negative errno or -DISK_NO_INODES. Pure. */
struct disk_error disk_error_of(int status);

#endif
