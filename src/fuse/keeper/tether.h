/* SPDX-License-Identifier: MIT */
/*
 * tether.h - keeps a daemon's mount in the hands of a keeper (keeper.h).
 *
 * The *tether* offers the mount to the keeper of the data directory, and starts one if none runs.
 * Its thread does so again whenever that keeper goes away. While no keeper has confirmed that it
 * holds the mount, the guard (guard.h) runs instead. Under raftfs@.service it then has systemd
 * start the unit's keeper, which takes the mount from that one.
 *
 * Thread: the one that opens and closes the mount. A process has one tether at a time.
 */
#ifndef RAFTFS_FUSE_KEEPER_TETHER_H
#define RAFTFS_FUSE_KEEPER_TETHER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct tether;

/* All of it must outlast the tether. */
struct tether_options {
    const char *dir;
    const char *mountpoint;
    dev_t device;
    uint32_t linger_ms;
    int fuse_fd;
    int ledger_fd;
};

/* Once it returns, no keeper will hand out an earlier ledger. NULL, with errno, if it cannot. */
struct tether *tether_start(const struct tether_options *options);

/* Whether a keeper holds the mount. NULL is allowed. */
bool tether_holds(const struct tether *tether);

enum tether_end {
    TETHER_DISMISS,     /* the keeper closes the mount */
    TETHER_LEAVE,       /* the mount lingers */
    TETHER_LEAVE_STUCK, /* likewise, and the keeper is to free a thread that is blocked */
};

/* NULL is allowed. */
void tether_stop(struct tether *tether, enum tether_end end);

/* Has the directory's keeper, if there is one, close its mount. */
void tether_dismiss(const char *dir);

#endif
