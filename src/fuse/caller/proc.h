/* SPDX-License-Identifier: MIT */
/*
 * proc.h - reading the files of /proc/TID, for the other files of this directory.
 *
 * Each call counts as progress of the inquiry that makes it (inquiry.h). Any thread, within the
 * rules of caller.h.
 */
#ifndef RAFTFS_FUSE_CALLER_PROC_H
#define RAFTFS_FUSE_CALLER_PROC_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"

enum { PROC_PATH_BYTES = 64 };

/* A descriptor of /proc/THREAD/NAME, or a negative errno. */
int proc_open(pid_t thread, const char *name, int flags);

/* The start of that file, as a string. False, with an empty string, if it cannot be read. */
bool proc_read(pid_t thread, const char *name, char *text, size_t bytes);

/*
 * Appends a file that the kernel formats in one piece, such as status, and a NUL. Returns the
 * negative errno of the open, or 0. The text is empty if the thread has exited since.
 */
int proc_read_all(pid_t thread, const char *name, struct array *text);

/* The start of a link's target. False, with an empty string, if it cannot be read. */
bool proc_read_link(pid_t thread, const char *name, char *target, size_t bytes);

/* Calls `take` with each line, without its newline, until that returns false. False: unreadable. */
bool proc_read_lines(pid_t thread, const char *name, bool (*take)(void *ctx, const char *line),
                     void *ctx);

/* The numbered entries of a directory, lowest first. They are fetched a few at a time. */
struct proc_listing {
    int fd;
    size_t at;
    size_t bytes;
    alignas(uint64_t) char entries[1024];
};

/* Takes the descriptor over. False if that is negative. */
bool proc_listing_open(struct proc_listing *listing, int fd);
int proc_listing_next(struct proc_listing *listing); /* -1 after the last */

/*
 * For fd and fdinfo, in which a number has a position: goes on at `from`, or if more than `count`
 * entries follow from there, at the last `count`. True if it has skipped any.
 */
bool proc_listing_skip_to_last(struct proc_listing *listing, int from, int count);

void proc_listing_close(struct proc_listing *listing);

#endif
