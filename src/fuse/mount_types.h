/* SPDX-License-Identifier: MIT */
/* mount_types.h - the types of the mount's interface (mount.h), which its folders use too. */
#ifndef RAFTFS_FUSE_MOUNT_TYPES_H
#define RAFTFS_FUSE_MOUNT_TYPES_H

#include <stdint.h>

#include "backend.h"
#include "base/inbox.h"

struct ledger;
struct mount;

enum { MOUNT_WHY_BYTES = 512 };

struct mount_options {
    const char *mountpoint;   /* absolute */
    const char *fuse_options; /* comma-separated, handed to libfuse; "" for none */
    bool cache_names;         /* the kernel may keep names and attributes (consistency=local) */
    bool special_hidden;      /* readdir does not list .status and .leader */
    const char *data_dir;     /* where a keeper may listen; NULL: nowhere */
    uint32_t linger_ms;       /* 0: the mount ends with this daemon */
    /* What a takeover compares in place of fuse_options, if those depend on the moment; or NULL. */
    const char *intended_options;
    /* Of a deposit, or of a mount that was given up: its buffered changes are sent. Or NULL. */
    const struct ledger *earlier_ledger;
    const struct backend *backend;
    uv_loop_t *loop; /* which runs already */
    struct inbox *inbox;
    /* The mount was taken away (umount, fusermount3 -u): the node should leave. The loop. */
    void (*on_unmounted)(void *ctx);
    void *ctx;
};

/* mount_expire_lock_checks() */
enum { MOUNT_LOCK_CHECKS_US = 100 * 1000 };

/* mount_stuck() */
struct mount_stuck {
    uint32_t requests;
    const char *operation; /* of the oldest of them, */
    const char *step;      /* its step (fuse/request/flow.h) or NULL, */
    uint64_t request_ms;   /* and its age */
    const char *cause;     /* and its remedy, as a sentence; NULL: it is the disk */
    uint64_t notifier_ms;  /* how long its current invalidation has been blocked */
};

/* mount_report_unsent() */
enum mount_unsent { MOUNT_UNSENT_NONE, MOUNT_UNSENT_KEPT, MOUNT_UNSENT_DROPPED };

#endif
