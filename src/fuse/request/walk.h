/* SPDX-License-Identifier: MIT */
/*
 * walk.h - what a thread's path walk has come to (see revocation.h).
 *
 * A table of fixed size by thread id; of two threads in one place the later stays. A record is
 * taken once. Thread 0 is one that cannot be told.
 */
#ifndef RAFTFS_FUSE_WALK_H
#define RAFTFS_FUSE_WALK_H

#include <stdint.h>
#include <sys/types.h>

enum { WALK_THREADS = 1024 };

struct walk {
    struct {
        pid_t thread;
        uint64_t nodeid;
    } last[WALK_THREADS];
};

void walk_note(struct walk *walk, pid_t thread, uint64_t nodeid);

/* What was noted of the thread, or 0. Forgets it. */
uint64_t walk_take(struct walk *walk, pid_t thread);

#endif
