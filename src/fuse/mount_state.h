/* SPDX-License-Identifier: MIT */
/*
 * mount_state.h - what the files of this directory share about one mount.
 *
 * Thread: the loop's, but for the notifier, which has a lock of its own, and what open_lock guards.
 */
#ifndef RAFTFS_FUSE_MOUNT_STATE_H
#define RAFTFS_FUSE_MOUNT_STATE_H

#include <fuse_lowlevel.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "backend.h"
#include "base/inbox.h"
#include "base/map.h"
#include "fuse/cache/notify.h"
#include "fuse/channel.h"
#include "fuse/file/pins.h"
#include "fuse/inotify/relay.h"
#include "fuse/lock/held_locks.h"
#include "fuse/mount.h"
#include "fuse/request/tally.h"
#include "fuse/request/timer.h"
#include "fuse/request/walk.h"
#include "fuse/request/watchdog.h"
#include "fuse/special/event_file.h"

struct handle;
struct request;
struct special_file;

enum { MOUNT_LOOKED_UP = 256 };

/* A file that the kernel was told of and may be about to open. */
struct looked_up {
    uint64_t ino;
    uint64_t at_us;
    pid_t caller; /* 0: several */
};

struct mount {
    uv_loop_t *loop;
    struct inbox *inbox;
    const struct backend *backend;
    struct store *store;
    struct history *history;
    bool special_hidden;
    uint32_t owner_uid; /* of the special files */
    uint32_t owner_gid;
    int64_t mounted_ns;
    struct channel channel;
    struct timers timers;
    struct pins pins;
    struct notifier notifier;
    struct relay relay;
    struct tally tally;
    struct watchdog watchdog;

    uint32_t running;       /* requests not yet answered, changes not yet settled */
    uint32_t changing;      /* requests that wait for the result of their change */
    uint32_t inode_counter; /* the low half of the last inode number given */
    struct handle *handles;
    struct map creations; /* pending ones, by parent (deferred.h) */
    struct held_locks locks;

    /* revocation.h: by thread, the nodeid that */
    struct walk looked;  /* it was told of last */
    struct walk anew;    /* was stale, so that it walks the path anew */
    struct walk refused; /* it has found in a root that it may not search */

    pthread_mutex_t open_lock; /* for other threads; held for microseconds (handle.h) */
    struct looked_up looked_up[MOUNT_LOOKED_UP]; /* by inode number */
    struct map inodes;                           /* open ones, by number */
    struct map directories;                      /* that the kernel knows, by number */
    struct map aliases;                          /* by the number that the kernel uses */

    uint64_t state_counter; /* grows when .status or .leader change (special.h) */
    struct special_file *special_files;
    struct events events; /* event_file.h */

    struct fuse_session *session; /* from here on: mount.c's own */
    char *mountpoint;
    unsigned max_read;       /* 0: as much as the kernel likes */
    bool ready;              /* INIT is being answered */
    bool answered;           /* INIT was answered */
    atomic_bool gone;        /* the mount was taken away, or is being so; any thread */
    bool leaving;            /* once nothing runs any more */
    struct inbox_item begin; /* from the thread that opens, which waits, */
    sem_t begun;
    struct inbox_item end; /* and from the one that closes */
    sem_t ended;
    void (*on_unmounted)(void *ctx);
    void *ctx;
};

/* ---- mount.c ---- */

/* The kernel has ended the session. */
void mount_session_gone(struct mount *m);

/* One of those that were running does not any more. */
void mount_ran(struct mount *m);

#endif
