/* SPDX-License-Identifier: MIT */
/*
 * walk.h - remembers one value from each thread's last path walk (see revocation.h).
 *
 * A fixed-size table indexed by thread ID; on a collision the later record wins. A record can be
 * taken once. Thread 0 stands for an unidentified caller.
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

/* Removes and returns the thread's record, or 0. */
uint64_t walk_take(struct walk *walk, pid_t thread);

#endif
