/* SPDX-License-Identifier: MIT */
/*
 * supervisor.h - keeps a daemon's mount in the hands of a keeper (keeper.h), or else of the guard.
 *
 * The supervisor offers the mount to the keeper of the data directory, and starts one if none runs.
 * Its thread does so again whenever that keeper goes away. While no keeper has confirmed that it
 * holds the mount, the guard (guard.h) runs instead. Under raftfs@.service it then has systemd
 * start the unit's keeper, which takes the mount from that one. A mount without a ledger has only
 * the guard.
 *
 * Thread: the one that opens and closes the mount. A process has one supervisor at a time.
 */
#ifndef RAFTFS_FUSE_KEEPER_SUPERVISOR_H
#define RAFTFS_FUSE_KEEPER_SUPERVISOR_H

#include <stdint.h>
#include <sys/types.h>

struct supervisor;

/* All of it must outlast the supervisor. */
struct supervisor_options {
    const char *dir; /* may be NULL without a ledger */
    const char *mountpoint;
    dev_t device;
    uint32_t linger_ms;
    int fuse_fd;
    int ledger_fd; /* -1: there is none */
};

/* Once it returns, no keeper will hand out an earlier ledger. */
struct supervisor *supervisor_start(const struct supervisor_options *options);

/* Whether a keeper holds the mount. */
bool supervisor_holds(const struct supervisor *supervisor);

/* The mount is to end: the keeper closes it, and the guard takes over if it `is_mounted`. */
void supervisor_release(struct supervisor *supervisor, bool is_mounted);

/*
 * Frees the supervisor. A mount that a keeper still holds lingers. `is_stuck`: a thread is blocked
 * in a reply, and the keeper or the guard is to free it.
 */
void supervisor_stop(struct supervisor *supervisor, bool is_stuck);

/* Has the directory's keeper, if there is one, close its mount. */
void supervisor_dismiss(const char *dir);

/* For mount_keeper_kind() of mount.h. */
const char *supervisor_keeper_kind(void);

#endif
