/* SPDX-License-Identifier: MIT */
/*
 * segment.h - the log's files: made ahead and zeroed, begun, found again, removed.
 *
 * DIR/NUMBER.seg, eight digits or more; the number says only the order, everything else stands in
 * the header. A file is made as DIR/NAME.new, filled with zeroes, synced and renamed to DIR/NAME, a
 * segment yet without a header; begun, it gets one, is synced and renamed again. So it is whole
 * under either name. Any one thread at a time for each name.
 */
#ifndef RAFTFS_RAFT_LOG_SEGMENT_H
#define RAFTFS_RAFT_LOG_SEGMENT_H

#include "raft/log/format.h"

enum { SEGMENT_PATH_BYTES = 4096 };

void segment_path(const char *dir, uint64_t number, char path[SEGMENT_PATH_BYTES]);
int segment_open(const char *dir, uint64_t number, int flags); /* as open(2): -1 and errno */

/* The names of segments made ahead. */
#define SEGMENT_SPARE   "spare"   /* the next one */
#define SEGMENT_RESERVE "reserve" /* for when the disk is full: allocated only, if that can be */
#define SEGMENT_FIRST   "first"   /* begun as soon as it is made */

enum segment_pace {
    SEGMENT_GENTLE, /* disk/pace.h */
    SEGMENT_HURRY,
    SEGMENT_BULK, /* for large batches: it is only allocated, if the filesystem can do that */
    SEGMENT_STOP,
};

/*
 * Makes DIR/name, zeroed and synced; the name may yet get lost in a power cut. Asks before each
 * piece how fast to go, or whether to stop (-ECANCELED); NULL: it hurries. Where it is plain that
 * there is no room nothing is written. 0 or a negative errno.
 */
int segment_make(const char *dir, const char *name, uint32_t bytes,
                 enum segment_pace (*ask)(void *ctx), void *ctx);

/* Whether DIR/name was made, whole. */
bool segment_is_made(const char *dir, const char *name, uint32_t bytes);

/*
 * Removes what was being made when the process ended. A segment that was being recycled stays: a
 * full disk would not allow another.
 */
void segment_sweep(const char *dir, uint32_t bytes);

/*
 * Makes segment `number` out of DIR/name, with this beginning, and opens it read-write: a
 * descriptor or a negative errno; then DIR/name is gone. The caller syncs the directory.
 */
int segment_begin(const char *dir, const char *name, uint64_t number, const void *beginning,
                  uint32_t bytes);

/* Writes go straight to the disk from now on, which is faster, as long as the file system lets
 * them. */
void segment_bypass_cache(int fd);

/* The numbers of the segments in dir, ascending; the caller frees them. -errno, or 0. */
int segment_list(const char *dir, uint64_t **numbers, uint32_t *count);

/* With `recycle` its blocks stay allocated, and the next reserve is made from them. */
int segment_remove(const char *dir, uint64_t number, bool recycle);

/* pread(2) and pwrite(2) of all the bytes; 0 or a negative errno (-EUCLEAN: the file is short). */
int segment_read(int fd, void *out, uint32_t bytes, uint32_t offset);
int segment_write(int fd, const void *data, uint32_t bytes, uint32_t offset);

/* As segment_read(), but from the disk, not the page cache. Whole blocks, into aligned memory. */
int segment_read_direct(const char *path, void *out, uint32_t bytes, uint32_t offset);

#endif
