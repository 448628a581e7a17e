/* SPDX-License-Identifier: MIT */
/* file.h - what the disk must be told besides the bytes, and how many files may be open. */
#ifndef RAFTFS_DISK_FILE_H
#define RAFTFS_DISK_FILE_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

/*
 * When a sync fails, Linux marks the pages clean although they never reached the disk, and the next
 * sync succeeds. So a sync is never retried: a file that is still being made is discarded, and for
 * any other the process exits here. Any thread.
 */
void file_sync_failed(const char *path, int status) __attribute__((noreturn));

/* Syncs a file that is still being made. 0 or a negative errno. */
int file_try_sync(int fd, const char *path);

/* Syncs a file that is in use, or exits. */
void file_sync(int fd, const char *path);

/*
 * Syncs a directory, or exits, so that the names made, renamed and removed in it survive a power
 * cut. 0, or a negative errno if it cannot be opened.
 */
int file_sync_dir(const char *path);

/* DIR/NAME, cut off at PATH_MAX. */
void file_join(const char *dir, const char *name, char path[PATH_MAX]);

/* Reads a small file to its end, or `bytes` of it. How many there were, or a negative errno. */
ssize_t file_load(const char *path, void *out, size_t bytes);

/* Writes at the descriptor's position, also after a short count. 0 or a negative errno. */
int file_write_all(int fd, const void *data, size_t bytes);

/*
 * Replaces the small file `dir`/`name` durably, by way of `name`.new. 0 or a negative errno; after
 * a crash it has the old content or the new.
 */
int file_replace(const char *dir, const char *name, const void *data, size_t bytes);

/* Drops a file's clean pages from the page cache, so that reads show what is on the disk. */
void file_drop_cache(const char *path);

/*
 * Turns btrfs's copy-on-write off (chattr +C) for an empty file, or for new files in a directory:
 * with it, blocks that a file has already are no room for writing to it. Does nothing elsewhere.
 */
void file_overwrite_in_place(int fd);

/*
 * Lets this process have as many descriptors as the system allows: what a shell or systemd gives at
 * first is meant for programs that use select(2). Warns if that is too few. Once, at the start.
 */
void file_raise_limit(void);

/* Of the file system that the path is on; all 0 if it does not say. Does not wait for the disk. */
struct disk_space {
    uint64_t total_bytes;
    uint64_t free_bytes; /* for this process */
};
struct disk_space disk_space(const char *path);

/* The same for an open file, without the blocks that are reserved for root. */
struct disk_space disk_space_unreserved(int fd);

/*
 * Makes btrfs commit: until then, its free space shows neither the latest files nor the latest
 * deletions. Waits for the disk. Does nothing elsewhere.
 */
void disk_update_space(const char *dir);

/*
 * The same after a deletion. It then waits, for at most half a second, until the free space has
 * grown by so much, since XFS frees a deleted file in the background.
 */
void disk_await_freed(const char *dir, uint64_t bytes);

#endif
