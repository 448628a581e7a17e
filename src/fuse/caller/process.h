/* SPDX-License-Identifier: MIT */
/*
 * process.h - whether two requests came from the same process.
 *
 * FUSE names the calling thread only. Its process is read from /proc, once, and only if nothing
 * cheaper settles the question. Any thread.
 */
#ifndef RAFTFS_FUSE_PROCESS_H
#define RAFTFS_FUSE_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct process {
    pid_t thread;   /* 0: in another PID namespace */
    uint64_t files; /* its descriptor table, which READ and WRITE give as lock owner; 0: unknown */
    pid_t id;       /* 0: not read yet; -1: cannot be read */
};

/* True if a thread has exited; false if one has no id and `files` does not tell. */
bool process_is_same(struct process *a, struct process *b);

/* The number in the line of /proc/THREAD/status that starts with `key`; 0 if there is none. */
uint64_t process_status(pid_t thread, const char *key, int base);

/* FUSE sends it only with a creation. 022 if /proc does not tell. */
uint32_t process_umask(pid_t thread);

#endif
