/* SPDX-License-Identifier: MIT */
/*
 * lost_descriptors.h - whether a process has a descriptor whose lock was lost (fence.h).
 *
 * /proc shows a descriptor's file and access mode, but not its handle, and the file may be open
 * again by now: the next `flock lock cmd` has the same one. So a descriptor that looks like a lost
 * one is traced to its *root*, the highest ancestor that shares it (kcmp(2)). It is sound if the
 * root has itself opened a sound handle for each such descriptor that it did not inherit.
 *
 * That count may be out of date: a thread that polls the lock has closed its handle before the
 * mount hears of it. So for a root that is known as a holder (search_cache.h), a handle counts only
 * if it has a lock, or if the request in question has come through it.
 *
 * What cannot be traced counts as lost: a descriptor that came over a socket, or whose opener has
 * exited or closed its copy.
 *
 * A mapping keeps its handle open too, but kcmp(2) cannot compare mappings. So a mapping of a file
 * with a lost handle is traced to the highest ancestor that has it at the same address, and is
 * sound if that one has opened a sound handle of the file, and no lost one.
 *
 * A process is searched once after each loss (search_cache.h), and again when its descriptors of
 * those files have changed, or it or a holder has closed a lost one. The kernel tells a file system
 * nothing of one that comes over a socket (receive_fd()), and that may take the number of any that
 * was just closed. So each question lists DESCRIPTORS_MOST, and a process with more is searched
 * again once a second. That delay only concerns a process that never had the lock while it was
 * valid. To list all for each change would make strangers pay for what they have open.
 *
 * Thread: lost_descriptors_collect() the loop's; the questions an inquiry's.
 */
#ifndef RAFTFS_FUSE_FENCE_LOST_DESCRIPTORS_H
#define RAFTFS_FUSE_FENCE_LOST_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct handle;
struct lost_descriptors;
struct mount;

/* A copy of what the mount knows now of the files that have lost handles. `through` may be NULL. */
struct lost_descriptors *lost_descriptors_collect(struct mount *m, const struct handle *through);
void lost_descriptors_free(struct lost_descriptors *lost);

struct lost_holder {
    pid_t process; /* 0: none */
    uint64_t ino;  /* of one of its lost descriptors */
};

/*
 * Whether the thread's process has one, here or on an earlier mount (previous_holders.h); or with
 * `ancestors` one of those, unless a process below it holds a lock on the same file now. Where
 * /proc is closed, only an opener is known to. Of several such ancestors in a row, gives the
 * highest.
 */
struct lost_holder lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread,
                                       bool ancestors);

/*
 * The same without reading mappings, which munmap(2) blocks while it waits for writeback. In their
 * place an opener counts even without the descriptor. That also suits the moment after a loss, when
 * it may have just closed it.
 */
struct lost_holder lost_descriptors_at_loss(const struct lost_descriptors *lost, pid_t thread,
                                            bool ancestors);

/* Likewise with ancestors, but an opener needs a descriptor too. */
bool lost_descriptors_are_shown(const struct lost_descriptors *lost, pid_t thread);

/* Whether the thread's process has opened a lost handle. */
bool lost_descriptors_opened_by(const struct lost_descriptors *lost, pid_t thread);

#endif
