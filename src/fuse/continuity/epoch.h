/* SPDX-License-Identifier: MIT */
/*
 * epoch.h - the node IDs that the kernel is given, when inode numbers are used again.
 *
 * A cluster that is new or has gone back gives the same inode numbers to other files, and a client
 * keeps its mount through that. An *epoch* is a time in which each number means one file. The
 * kernel knows a file by its *kernel ID*: its nodeid (nodeid.h) plus the epoch's *base*, which is
 * the highest kernel ID of all earlier epochs. So their IDs are stale, and no request with one
 * reaches a handler: it gets ESTALE. To the kernel a new file is another inode, with its own pages,
 * attributes and locks. A member stays in the first epoch, whose base is 0. st_ino has no base.
 *
 * The root and the special files keep their IDs. So do *carried* directories, which
 * epoch_change.c chooses.
 *
 * An open file can be given another inode in the kernel (fence/second_inode.h), by a *cache number*
 * other than 0 in the upper bits of its kernel ID. All its IDs lead to the same nodeid.
 *
 * Thread: the loop's, except epoch_kernel_id().
 */
#ifndef RAFTFS_FUSE_EPOCH_H
#define RAFTFS_FUSE_EPOCH_H

#include <fuse_lowlevel.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/inbox.h"
#include "base/map.h"
#include "formats/handover.h"
#include "fuse/request/timer.h"

struct fuse_in_header;
struct mount;

enum { EPOCH_CACHES = 8 };

enum epoch_state {
    EPOCH_SERVING = 0,
    EPOCH_ASKED,    /* to end */
    EPOCH_DRAINING, /* new requests are held; running ones end, and open files are closed */
    EPOCH_DRAINED,  /* nothing refers to an inode number, so the tree may be replaced */
};

/* An inode that the kernel knew when its epoch ended. */
struct stale_inode {
    uint64_t ino;
    uint64_t kernel_id;
    uint32_t type; /* S_IFMT */
};

/* A mount's. */
struct epoch {
    struct mount *mount;
    pthread_mutex_t lock; /* for `highest`; the loop also changes the base and maps under it */
    uint64_t base;
    uint64_t highest;        /* kernel ID so far */
    struct map carried;      /* by nodeid */
    struct map carried_ids;  /* the same, by kernel ID */
    struct map caches;       /* the cache numbers other than 0, by nodeid */
    struct map *directories; /* epoch_change.c's, like the rest */
    _Atomic(enum epoch_state) state;
    struct inbox_item item;
    struct timer poll;
};

void epoch_init(struct epoch *e);
void epoch_free(struct epoch *e);

/* ---- From the kernel ---- */

/* Replaces the request's kernel IDs with nodeids. False: one of them is stale. */
bool epoch_translate(const struct epoch *e, struct fuse_in_header *in);

/* The cache number that a translated request had. */
unsigned epoch_cache_of(const struct fuse_in_header *in);

/* ---- To the kernel: every entry and notification passes one of these ---- */

uint64_t epoch_kernel_id(struct mount *m, uint64_t nodeid);

/* Such an ID ends with the file's last close, so the kernel must not cache a name for it. */
bool epoch_has_cache_number(const struct epoch *e, uint64_t kernel_id);

/* fuse_reply_entry(), or with `fi` fuse_reply_create(). False: the kernel has not taken it. */
bool epoch_reply_entry(fuse_req_t req, struct fuse_entry_param entry,
                       const struct fuse_file_info *fi);

/* ---- Changing ---- */

bool epoch_has_caches(const struct epoch *e);
void epoch_set_cache(struct epoch *e, uint64_t nodeid, unsigned cache);

/* Begins the next epoch. The keys of `carried` keep their IDs. */
void epoch_advance(struct epoch *e, const struct map *carried);

/* The base and the highest ID are in struct handover_mount. */
void epoch_save(const struct epoch *e, struct handover *h);
void epoch_save_carried(const struct epoch *e, struct handover *h); /* in any state */
void epoch_restore(struct epoch *e, const struct handover *h);

#endif
