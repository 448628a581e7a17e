/* SPDX-License-Identifier: MIT */
/*
 * notify.h - telling the kernel that what it has cached is no longer so.
 *
 * With consistency=local the kernel keeps names and attributes for CACHE_SECONDS, which is for
 * ever; as a change is applied here, wherever it was made, they are taken back. In any mode the
 * root's attributes are, the page cache of open files, and the names of removed files
 * (file/kept.h). notify.c says why no answer can come too
 * late.
 */
#ifndef RAFTFS_FUSE_NOTIFY_H
#define RAFTFS_FUSE_NOTIFY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "base/list.h"
#include "fuse/cache/kernel_cache.h"
#include "fuse/cache/revocation.h"
#include "store/store.h"

struct invalidation;
struct mount;
struct request;

enum { NOTIFY_DOOMED = 1024 };

struct notifier {
    bool caches_names; /* consistency=local */
    bool started;
    pthread_t thread;
    pthread_t range_thread;
    pthread_mutex_t lock; /* of what follows; held for microseconds, under no other */
    pthread_cond_t added;
    pthread_cond_t range_added;
    struct invalidation *queue;
    uint32_t count;
    uint32_t capacity;
    bool everything;                /* the tree was replaced, or the queue ran over */
    bool busy;                      /* with what was queued */
    struct list awaited;            /* pages, for which a request waits */
    struct list ranges;             /* notify_drop_range() */
    struct list dropped;            /* names of removed files */
    uint64_t doomed[NOTIFY_DOOMED]; /* inodes that leave the tree without being kept, by number */
    bool prunes;                    /* prune.h */
    uint64_t prune_due;             /* inodes */
    bool sleeps;
    bool holds_back; /* notify_hold_back() */
    bool suspended;  /* the thread exits, and what is queued stays */
    atomic_bool closing;
    struct kernel_cache cache;
    struct revocations revocations;
};

void notify_init(struct mount *m, bool caches_names);
void notify_start(struct mount *m);

/*
 * Joins the thread; never called by the loop, for whose answers that may wait. From then on nothing
 * is taken back any more.
 */
void notify_stop(struct mount *m);
void notify_free(struct mount *m);

/*
 * While it is set, queued invalidations are sent only if a request waits for them. Otherwise the
 * thread might never rest: invalidating a dirty page writes it back, which queues another.
 */
void notify_hold_back(struct mount *m, bool holds_back);

/*
 * Ends the thread for a restart in place, unless it is at work: then false. Invalidations are still
 * queued, for the successor. No request may be running.
 */
bool notify_suspend(struct mount *m);

/* What is queued, and what the kernel has cached. */
void notify_save(struct mount *m, struct handover *h);
void notify_restore(struct mount *m, const struct handover *h, bool cached_names);

/* Invalidates what these visible changes have outdated; or all that is cached. Any thread. */
void notify_changes(struct mount *m, const struct store_change *items, uint32_t count);
void notify_everything(struct mount *m);

/* kernel_cache_list_directories(). Any thread. */
void notify_list_directories(struct mount *m, kernel_cache_each_fn *each, void *ctx);

/* The epoch is about to end: invalidates and forgets all inodes but the keys of `carried`. */
void notify_forget_all_but(struct mount *m, const struct map *carried,
                           struct array *stale /* of struct stale_inode */);

/* How long the kernel may keep an entry. Any thread. */
double notify_entry_timeout(const struct mount *m, uint64_t parent, const char *name);

/*
 * The kernel is about to be given the inode under this name. With `unless_doomed`, false if
 * notify_holds() has denied that it holds it: then nothing is noted, and it must not be given.
 */
bool notify_told(struct mount *m, uint64_t parent, const char *name, uint64_t nodeid, bool is_dir,
                 bool unless_doomed);
void notify_forgotten(struct mount *m, uint64_t nodeid, uint64_t lookups);

/* An answer makes the kernel drop or move a name. */
void notify_unlinked(struct mount *m, struct kernel_name name);
void notify_renamed(struct mount *m, struct kernel_name from, struct kernel_name to, bool exchange);

/* Whether the kernel holds an inode that leaves the tree. If not, it is *doomed*. Any thread. */
bool notify_holds(struct mount *m, uint64_t ino);

/* Invalidates the names under which the kernel knows a removed file. */
void notify_drop_names(struct mount *m, uint64_t ino);

/*
 * Invalidates the attributes and pages of `nodeid`, after all that is queued; then `done` runs on
 * the loop.
 */
void notify_drop_pages(struct mount *m, uint64_t nodeid, void (*done)(void *ctx), void *ctx);
void notify_drop_pages_later(struct mount *m, uint64_t nodeid); /* asynchronous */

/*
 * Invalidates the pages from `start` up to `end`, ahead of all that is queued; then `done` runs on
 * the loop. A request that holds its file's lock may wait for it, unless it holds a page's too.
 */
void notify_drop_range(struct mount *m, uint64_t nodeid, uint64_t start, uint64_t end,
                       void (*done)(void *ctx), void *ctx);

/* `then` runs on the loop once all invalidations that are queued now are done. */
void notify_drain(struct request *r, void (*then)(struct request *r));

/* How long it may keep the attributes that GETATTR is about to answer with. */
double notify_attr_timeout(struct mount *m, uint64_t nodeid, const struct store_attr *attr);

/* Under the notifier's lock: at once, which waits for nothing. Any thread. */
void notify_take_back_attributes(struct mount *m, uint64_t ino);

#endif
