/* SPDX-License-Identifier: MIT */
/*
 * mount.h - the only way to the mount: calls with a deadline.
 *
 * A system call on a FUSE mount whose daemon is stopped blocks until the daemon continues. So each
 * call runs on another thread, and its caller waits only until the deadline. It then abandons
 * the call, which frees itself when it ends. A lane has a number of slots; if abandoned calls fill
 * them all, further ones fail at once. Status, reads and writes have separate lanes, so that calls
 * that wait for a quorum never delay /health, and a slow disk delays no read. So have renewals of
 * sessions, which must not expire behind slow requests for keys.
 *
 * Each call opens the mount point, checks that this is the root of a raftfs, and works relative to
 * that descriptor. So it never reaches the directory beneath a missing mount, it follows a remount,
 * and nothing is open between calls that would make umount(8) fail.
 *
 * Any thread.
 */
#ifndef RAFTFS_HTTP_MOUNT_H
#define RAFTFS_HTTP_MOUNT_H

#include "access/facts.h"
#include "base/array.h"
#include "http/reply.h"

enum mount_lane { MOUNT_STATUS, MOUNT_KEYS, MOUNT_WRITES, MOUNT_RENEWALS, MOUNT_LANES };

/* `root` is an O_PATH descriptor. It may outlive its caller, so it uses nothing but `argument`. */
typedef struct reply mount_fn(int root, void *argument);

/* Once, before the first call. */
void mount_init(const char *path);

/*
 * Runs `run` on a copy of the argument, which must not hold pointers. If the reply's status is 200,
 * the copy is written back. A mount that is missing, dead or late gives 503.
 */
struct reply mount_call(enum mount_lane lane, mount_fn *run, void *argument, size_t bytes);

/*
 * The same for an argument on the heap, which is not copied. If the call is abandoned, *argument
 * becomes NULL, and `release` gets it when the call ends.
 */
struct reply mount_call_with(enum mount_lane lane, mount_fn *run, void **argument,
                             void (*release)(void *argument));

/* As mount_init() got it. */
const char *mount_point(void);

/* Whether the daemon answers, but has no leader. That is then named as the cause of a late call. */
void mount_set_leaderless(bool is_so);

/* The root as a call gets it, or -errno; -ENOENT: no raftfs is there. It has no deadline. */
int mount_open_root(void);

/* The reply for a failed system call on a special file. */
struct reply mount_failure(const char *name, int error);

/* Read .status and .raft/metrics, which gets a NUL after its bytes. 0 or -errno. */
int mount_read_facts(int root, struct facts *facts);
int mount_read_metrics(int root, struct array *out);

#endif
