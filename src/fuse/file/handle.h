/* SPDX-License-Identifier: MIT */
/*
 * handle.h - what this node has open: descriptors, the inodes beneath them, and aliases.
 *
 * A handle is one open(2); FUSE carries its address in fi->fh. It is counted on its inode before
 * the store is asked anything about it, so that an unlink in between is seen: the store asks
 * mount_is_open() and then keeps the content until a second after the last close.
 *
 * A small file counts as open for a moment after its lookup too. open(2) is LOOKUP, then OPEN; if a
 * rename replaces the file in between, again and again, the kernel gives up after one more try and
 * the caller sees ESTALE, which no local file system would give (readers of a file that is replaced
 * in a loop get there). With the content kept OPEN finds what LOOKUP has found. Not so
 * if only the caller has looked it up that now removes it: `rm -r` opens none of the files that it
 * looks up, and leaves nothing behind.
 *
 * A directory counts as open as long as the kernel knows it, since no request says that a process
 * stands in it. So one that is removed goes on as POSIX has it: it has attributes, and nothing in
 * it.
 *
 * An alias is a nodeid that the kernel got for a file which was to be created, but which another
 * node created first: it stands for the other's inode until FORGET.
 *
 * Thread: the loop's. What others look at (mount_is_open(), the notifier) is changed under
 * mount->open_lock: which inodes are open or were looked up, which are paged, directories and
 * aliases.
 */
#ifndef RAFTFS_FUSE_HANDLE_H
#define RAFTFS_FUSE_HANDLE_H

#include <sys/queue.h>

#include "base/map.h"
#include "fuse/cache/revocation.h"
#include "fuse/file/pins.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "fuse/request/timer.h"

struct deferred;
struct special_file;

struct inode {
    struct map_link link; /* in mount->inodes, by number; one in a snapshot by its nodeid */
    struct mount *mount;
    uint32_t opens; /* 0: it is about to be released, or was only looked up */
    LIST_HEAD(, handle) handles;
    bool kept;                /* by the store, since it was open when it left the tree */
    bool paged;               /* a descriptor reads it through the page cache */
    bool nameless;            /* made by O_TMPFILE: discarded when it is closed */
    bool orphan;              /* it has left the tree (a change of it gave ESTALE, and its private
                                 copy answers) */
    struct deferred *pending; /* changes that handles keep (deferred.h) */
    struct lock_owner *locks; /* who may hold some (held_locks.h) */
    uint64_t locked_version;  /* the kernel had no older pages when a lock was granted last */
    struct timer release;
};

struct handle {
    struct mount *mount;
    struct handle *prev; /* in mount->handles */
    struct handle *next;
    int flags;    /* open(2)'s */
    pid_t opener; /* thread id */
    struct inode *inode;
    LIST_ENTRY(handle) of_inode;
    bool pinned;                  /* reads show one version */
    bool flushed;                 /* by close(2): open(2) had given out the descriptor */
    struct view view;             /* pins.h */
    uint64_t lost;                /* its lock was: the file's nodeid; or 0 (held_locks.h) */
    struct deferred *deferred;    /* its pending change, or NULL (deferred.h) */
    struct special_file *special; /* special.h */
    struct event_reader *events;  /* of such a one: event_file.h; or NULL */
    struct admission admission;   /* revocation.h */
};

/*
 * A handle for what the kernel calls `nodeid` (a number of the replicated or the local tree); for a
 * special file nothing is counted.
 */
struct handle *handle_open(struct mount *m, uint64_t nodeid, int flags, pid_t opener);

/* The kernel is being told of this file, for that thread. */
void handle_looked_up(struct mount *m, const struct store_attr *attr, pid_t caller);

/* The kernel is being told of this directory, and will say when it forgets it. */
void handle_know_directory(struct mount *m, uint64_t ino);

/* Whether it is one that has left the tree: nothing is in it, and nothing can be made there. */
bool handle_is_removed_directory(struct mount *m, uint64_t nodeid);

/* What this thread has looked up was to be removed or renamed. */
void handle_not_to_be_opened(struct mount *m, pid_t caller);

/* Its pending change, if it had one, is settled. */
void handle_close(struct handle *handle);

static inline struct handle *handle_of(const struct fuse_file_info *fi)
{
    return (struct handle *)(uintptr_t)fi->fh;
}

/* The store's number behind a nodeid. */
uint64_t handle_resolve(struct mount *m, uint64_t nodeid);

/* The store's number beneath a handle, which may change once: when it becomes an alias. */
static inline uint64_t handle_ino(const struct handle *handle)
{
    return nodeid_ino(handle->inode->link.key);
}

/* The handle goes through the page cache. */
void handle_set_paged(struct handle *handle);

/* What the kernel calls by the handle's present number is really `ino`. */
void handle_make_alias(struct handle *handle, uint64_t ino);

/* The open inode of that number, or NULL. Other threads need the lock. */
struct inode *inode_find(struct mount *m, uint64_t ino);

/* The kernel has forgotten the nodeid. */
void handle_forget(struct mount *m, uint64_t nodeid);

/* At the end, when every handle is closed: private copies, and aliases never forgotten. */
void handle_forget_all(struct mount *m);

#endif
