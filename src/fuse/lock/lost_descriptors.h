/* SPDX-License-Identifier: MIT */
/*
 * lost_descriptors.h - whether a process has a descriptor whose lock was lost (fence.h).
 *
 * /proc shows a descriptor's file and access mode, but not its handle, and the file may be open
 * again by now: the next `flock lock cmd` has the same one. So a descriptor that looks like a lost
 * one is traced to its *root*, the highest ancestor that shares it (kcmp(2)). It is sound if the
 * root has itself opened a sound handle for each such descriptor that it did not inherit.
 *
 * What cannot be traced counts as lost: a descriptor that came over a socket, or whose opener has
 * exited or closed its copy.
 *
 * A mapping keeps its handle open too, but kcmp(2) cannot compare mappings. So a mapping of a file
 * with a lost handle is traced to the highest ancestor that has it at the same address, and is
 * sound if that one has opened a sound handle of the file, and no lost one.
 *
 * A process is searched once after each loss (findings.h). After that, only its lost, lowest and
 * highest descriptors are looked at, so one that it receives over a socket may be missed.
 *
 * Thread: lost_descriptors_collect() the loop's; the questions an inquiry's.
 */
#ifndef RAFTFS_FUSE_LOCK_LOST_DESCRIPTORS_H
#define RAFTFS_FUSE_LOCK_LOST_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct lost_descriptors;
struct mount;

/* A copy of what the mount knows now of the files that have lost handles. */
struct lost_descriptors *lost_descriptors_collect(struct mount *m);
struct lost_descriptors *lost_descriptors_collect_doubted(struct mount *m); /* as if lost too */
void lost_descriptors_free(struct lost_descriptors *lost);

struct lost_holder {
    pid_t process; /* 0: none */
    uint64_t ino;  /* of one of its lost descriptors */
};

/*
 * Whether the thread's process has one, here or on an earlier mount (survivors.h); or with
 * `ancestors` one of those, unless a process below it holds a lock on the same file now. Where
 * /proc is closed, only an opener is known to. Of several such ancestors in a row, gives the
 * highest.
 */
struct lost_holder lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread,
                                       bool ancestors);

enum lost_verdict { LOST_NO, LOST_YES, LOST_UNKNOWN };

/*
 * The same without reading mappings, which munmap(2) blocks while it waits for writeback. In their
 * place an opener counts even without the descriptor. That also suits the moment after a loss, when
 * it may have just closed it.
 */
enum lost_verdict lost_descriptors_at_loss(const struct lost_descriptors *lost, pid_t thread,
                                           bool ancestors);

/* Whether it is certain that neither the process nor an ancestor has one, or has opened one. */
bool lost_descriptors_rule_out(const struct lost_descriptors *lost, pid_t thread,
                               bool with_mappings);

#endif
