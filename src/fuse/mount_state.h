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
#include "base/list.h"
#include "base/map.h"
#include "formats/handover.h"
#include "fuse/cache/flusher.h"
#include "fuse/cache/notify.h"
#include "fuse/cache/sizes.h"
#include "fuse/channel.h"
#include "fuse/epoch.h"
#include "fuse/file/ending.h"
#include "fuse/file/pins.h"
#include "fuse/file/submit.h"
#include "fuse/inotify/relay.h"
#include "fuse/keeper/inherited.h"
#include "fuse/keeper/recording.h"
#include "fuse/lock/fence.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/retained.h"
#include "fuse/mount.h"
#include "fuse/request/allowance.h"
#include "fuse/request/hooks.h"
#include "fuse/request/op_stats.h"
#include "fuse/request/pacing.h"
#include "fuse/request/query_lanes.h"
#include "fuse/request/replier.h"
#include "fuse/request/timer.h"
#include "fuse/request/walk.h"
#include "fuse/request/watchdog.h"
#include "fuse/special/event_file.h"
#include "fuse/special/txn_admission.h"
#include "fuse/special/txn_executables.h"
#include "fuse/suspension.h"

struct handle;
struct ledger;
struct request;
struct writeback;

enum { MOUNT_ACTIVITY_SLOTS = 4096 };

/* The requests of one thread. */
struct request_activity {
    uint32_t outstanding;
    uint32_t finished; /* wraps around */
};

struct mount {
    uv_loop_t *loop;
    struct inbox *inbox;
    const struct backend *backend;
    const struct hooks *hooks;
    struct store *store;
    struct history *history;
    bool special_hidden;
    bool maps_direct; /* the kernel maps files MAP_SHARED that are read by direct I/O (Linux 6.6) */
    dev_t device;     /* 0: unknown */
    uint32_t owner_uid; /* of the special files */
    uint32_t owner_gid;
    int64_t mounted_ns;
    struct channel channel;
    struct replier replier;
    struct epoch epoch;
    struct suspension suspension;
    struct ledger *ledger; /* NULL without -o linger (keeper/ledger.h) */
    struct recording recording;
    struct inherited inherited;
    struct timers timers;
    struct pins pins;
    char *spare_out; /* of the last large read (request_alloc_content()); NULL: none */
    struct notifier notifier;
    struct flusher flusher;
    struct sizes sizes;
    struct list extent_changes;    /* cache/coherence.h */
    struct list extent_writebacks; /* apart, so that thousands do not search each other */
    struct relay relay;
    struct op_stats op_stats;
    struct watchdog watchdog;
    struct allowances allowances;
    struct pacing pacing;
    struct query_lanes query_lanes;
    struct map senders; /* request/share.c's */

    uint32_t running;       /* requests not yet answered, changes not yet settled */
    uint32_t changing;      /* requests that wait for the result of their change */
    uint32_t inode_counter; /* the low half of the last inode number given */
    struct list handles;    /* newest first */
    struct map handle_ids;
    uint32_t read_write_handles;
    uint64_t handle_counter; /* the last id */
    struct map creations;    /* pending ones, by parent (deferred.h) */
    uint32_t directory_txns; /* while there are any, none is deferred (txn_directories.h) */
    struct list pending;     /* all deferred changes, oldest first */
    struct map kept;         /* removed inodes, by number (kept.h) */
    uint32_t kept_releases;  /* of those, that are running */
    struct map listings;     /* of open directories (listings.h) */
    struct list rewriters;   /* that have a turn (rewrite.h) */
    size_t rewrite_copy_bytes;
    uint64_t claim_counter; /* the number of the last claim */
    struct endings endings;
    enum submit_fault next_fault;
    struct submit_pause pause;
    struct held_locks locks;
    struct fence fence;
    struct retained retained;
    struct list newly_paged;     /* inodes, since a lock was last released (cache/mappings.h) */
    struct writeback *writeback; /* the latest that such a release has begun; NULL: all are done */
    bool has_left_pages;         /* unwritten, because the notifier had stopped */
    uint32_t paged_inodes;       /* of which the kernel may have pages, but for shared memory */
    struct request_activity activity[MOUNT_ACTIVITY_SLOTS]; /* by thread id */

    /* revocation.h: by thread, the nodeid that */
    struct walk looked;     /* it was told of last */
    struct walk retried;    /* was stale, so that it walks the path again */
    struct walk refused;    /* it has found in a root that it may not search */
    struct walk retried_at; /* not a nodeid: the applied index when it was told ESTALE */
    struct walk rewalks;    /* likewise, with a stage, by user and inode: of unidentified callers */

    pthread_mutex_t open_lock; /* for other threads; held for microseconds (inode.h) */
    struct map inodes;         /* in use, by number */
    struct map aliases;        /* by the number that the kernel uses */

    uint64_t state_counter; /* grows when .status or .leader change (special.h) */
    struct list special_files;
    struct history_name **history_names; /* special/history_files.c's */
    uint64_t txn_nodeid;                 /* the last one that .raft/txn was given */
    uint32_t txn_nodeid_uid;             /* for which it was looked up */

    struct store_attr root_attr; /* as GETATTR has read them last; ino 0: never */
    bool txn_nodeid_is_free;
    struct txn_executables executables;
    struct txn_admission admission;
    struct events events; /* event_file.h */

    struct fuse_session *session; /* from here on: mount.c's and connection.c's */
    struct array init_request;    /* the kernel's, for a successor */
    struct handover held_reads;   /* of request/replier.h and keeper/inherited.h */
    struct timer held_reads_poll; /* runs while there are any */
    char *mountpoint;
    struct guard *guard;
    struct tether *tether;               /* instead of that */
    unsigned max_read;                   /* 0: as much as the kernel likes */
    bool has_set_ids;                    /* -o suid: execve(2) applies set-ID bits */
    bool mutes_replies;                  /* while INIT is replayed */
    bool ready;                          /* INIT is being answered */
    bool answered;                       /* INIT was answered */
    atomic_bool gone;                    /* the mount was taken away, or is being so; any thread */
    bool leaving;                        /* once nothing runs any more */
    void (*on_drained)(struct mount *m); /* then */
    struct inbox_item begin;             /* from the thread that opens, which waits, */
    sem_t begun;
    struct inbox_item end; /* and from the one that closes */
    sem_t ended;
    struct timer notice; /* to lock holders, before that */
    void (*on_unmounted)(void *ctx);
    void *ctx;
};

/* One of those that were running does not any more. */
static inline void mount_ran(struct mount *m)
{
    if (--m->running == 0 && m->leaving)
        m->on_drained(m);
}

#endif
