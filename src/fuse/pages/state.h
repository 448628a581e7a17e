/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a handle and an inode. */
#ifndef RAFTFS_FUSE_PAGES_STATE_H
#define RAFTFS_FUSE_PAGES_STATE_H

#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "store/types.h"

constexpr int UNSEEN_STORES_WORDS = 4;

/* unseen_stores.h */
struct unseen_stores {
    uint64_t doubted[UNSEEN_STORES_WORDS]; /* a bit for each page */
    bool has_missed;                       /* a writeback, before it had a view */
};

struct handle_pages {
    struct unseen_stores unseen_stores;
};

/* size_refresh.h. Under mount->files->open_lock. */
struct kernel_size {
    struct store_attr attr;   /* the latest; ino 0: unknown */
    uint64_t most_bytes;      /* that the kernel may have */
    bool is_unsettled;        /* for requests that show a later version than these: */
    uint64_t settled_version; /* with a handle */
    uint64_t tried_version;   /* without one, whose caller may have no descriptor */
    uint64_t left_version;    /* whose size was left to an answer, which may be discarded; or 0 */
    uint64_t shown_version;   /* in the last GETATTR that the kernel was free to take; or 0 */
    uint64_t shown_bytes;     /* in the last GETATTR */
    pid_t writer;             /* the thread of the last change; only the loop uses it */
    uint64_t other_version;   /* of the last change that was no covered write (coherence.h) */
    bool has_other_access;    /* the kernel may have an older mode or owner */
    bool has_lost_change;     /* one has timed out, so the kernel may miss this node's changes */
    bool has_foreign_pages;   /* a change that it has not followed may have left some stale */
    struct list settlings;    /* only the loop changes the list */

    _Atomic(uint64_t) disturbed_us; /* by a change or a direct read; needs no lock */
};

/* size_push.h */
struct pushed_size {
    struct list_link of_due;   /* or of `doubted` */
    uint64_t seen_bytes;       /* after its last visible change; under mount->files->open_lock */
    uint64_t doubted_until_us; /* rule 4 */
    uint64_t repeated_bytes;   /* 0: more than a repetition is due; under that lock */
    struct push *running;
};

struct inode_pages {
    uint64_t refreshed_version; /* it had none older than this when a lock was last granted */
    uint32_t covered_writes;    /* in the log (coherence.h) */
    uint32_t credits;           /* of those; under mount->files->open_lock */
    struct old_pages *dropped;  /* while OPENs wait for that (mappings.h); or nullptr */
    struct kernel_size size;
    struct pushed_size push;
};

/* It is all zero. */
static inline void pages_init_inode(struct inode_pages *inode)
{
    list_init(&inode->size.settlings);
}

/* Under mount->files->open_lock. */
static inline void pages_close_inode(struct inode_pages *inode)
{
    list_unlink(&inode->push.of_due);
}

[[nodiscard]] static inline bool pages_have_unsettled_size(const struct inode_pages *inode)
{
    return inode->size.is_unsettled;
}

/* An open must not keep them. Under mount->files->open_lock. */
static inline void pages_note_stale(struct inode_pages *inode)
{
    inode->size.has_foreign_pages = true;
}

/* Whether a page was written back before the handle had a view. This forgets it. */
[[nodiscard]] static inline bool pages_take_missed_store(struct handle_pages *handle)
{
    const bool has_missed = handle->unseen_stores.has_missed;
    handle->unseen_stores.has_missed = false;
    return has_missed;
}

#endif
