/* SPDX-License-Identifier: MIT */
/*
 * mount.h - the only way to the mount: calls with a deadline.
 *
 * A system call on a FUSE mount whose daemon is stopped blocks until the daemon continues. So each
 * call runs on a thread of its own, and its caller waits only until the deadline. It then abandons
 * the call, which frees itself when it ends. A lane has LIMIT_CALLS slots; if abandoned calls fill
 * them all, further ones fail at once. Status and keys have separate lanes, so that reads that wait
 * for a quorum never delay /health.
 *
 * Each call opens the mount point, checks that this is the root of a raftfs, and works relative to
 * that descriptor. So it never reaches the directory beneath a missing mount, it follows a remount,
 * and nothing is open between calls that would make umount(8) fail.
 *
 * Any thread.
 */
#ifndef RAFTFS_HTTP_MOUNT_H
#define RAFTFS_HTTP_MOUNT_H

#include "base/array.h"
#include "ctl/facts.h"
#include "http/reply.h"

enum mount_lane { MOUNT_STATUS, MOUNT_KEYS, MOUNT_LANES };

/* `root` is an O_PATH descriptor. It may outlive its caller, so it uses nothing but `argument`. */
typedef struct reply mount_fn(int root, void *argument);

/* Once, before the first call. */
void mount_init(const char *path);

/*
 * Runs `run` on a copy of the argument, which must not hold pointers. If the reply's status is 200,
 * the copy is written back. A mount that is missing, dead or late gives 503.
 */
struct reply mount_call(enum mount_lane lane, mount_fn *run, void *argument, size_t bytes);

/* The reply for a failed system call on a special file. */
struct reply mount_failure(const char *name, int error);

/* Appends up to `most` bytes from a descriptor, until the end of its file. 0 or -errno. */
int mount_read(int fd, struct array *out, size_t most);

/* Read .status and .raft/metrics. 0 or -errno. */
int mount_read_facts(int root, struct facts *facts);
int mount_read_metrics(int root, struct array *out);

#endif
