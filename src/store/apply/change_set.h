/* SPDX-License-Identifier: MIT */
/*
 * change_set.h - the changes of one batch, in order, as typed records (struct store_change).
 *
 *     tree.c, rules -> change set -> the store's cache, the kernel's caches, inotify
 *                                 -> events.h, at once, while paths are those of the moment
 *
 * tree.c records each row of an inode or a name that it changes, so no cache can miss one. An
 * inode's record starts as a side effect, STORE_CHANGE_INODE. A rule whose purpose was to change
 * that inode then *classifies* it, and watchers are notified of those records only.
 *
 * Functions that take a transaction do nothing if it has no change set.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_APPLY_CHANGE_SET_H
#define RAFTFS_STORE_APPLY_CHANGE_SET_H

#include "store/capture/effects.h"
#include "store/tables/tree.h"

struct cache;
struct capture;

struct change_set {
    struct cache *cache;     /* keeps small contents; NULL: there is none */
    struct capture *capture; /* for history; NULL: that is off */
    uint64_t incarnation;    /* this node's */
    struct store_change *items;
    uint32_t count;
    uint32_t sealed;  /* this many are final: nothing is merged into them */
    uint32_t visible; /* this many are visible to queries */
    uint32_t capacity;

    struct store_event **next_event;      /* the end of the entry's events; NULL: none are wanted */
    const struct store_event *last_event; /* or NULL; no rename has changed its directories */
    uint64_t quiet_after;   /* no later entry has had an event, or the mount has them all */
    size_t event_bytes;     /* of the batch (events.h) */
    uint32_t event_lookups; /* likewise; a rollback does not take them back */

    struct store_rewrite_end *ends; /* which own their values */
    uint32_t end_count;
    uint32_t ends_visible;
    uint32_t end_capacity;

    struct effects effects; /* for clients */
};

void change_set_clear(struct change_set *set);
void change_set_free(struct change_set *set);

/* Before each entry. Its events go to the empty list `events`; NULL: none are wanted. */
void change_set_begin_entry(struct change_set *set, struct store_event **events);

/* ---- Rolling back ---- */

struct change_set_mark {
    uint32_t count;
    uint32_t end_count;
    struct store_event **next_event;
    size_t event_bytes;
    size_t effects_bytes;
    size_t captured;
};

/* Truncating drops all records, ends of rewrites and events since a mark of the same entry. */
struct change_set_mark change_set_mark(struct txn *t);
void change_set_truncate(struct txn *t, struct change_set_mark mark);

/* ---- Rows (tree.c, content.c) ---- */

/* `inode` as it is now; NULL: it is gone, or about to change. `data`: its content changes. */
void change_set_inode(struct txn *t, uint64_t ino, const struct inode *inode, bool data);
void change_set_new_inode(struct txn *t, const struct inode *inode);

/* After the row has changed. `kind` is STORE_CHANGE_LINK or STORE_CHANGE_UNLINK. */
void change_set_name(struct txn *t, enum store_change_kind kind, uint64_t dir, struct name name,
                     const struct inode *inode);
void change_set_rename(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                       bool exchange);

/* ---- Rules, after tree_update() ---- */

/* Whether a change of the inode is part of a rewrite by the entry's session. */
bool change_set_is_partial(struct txn *t, const struct inode *inode);

/* The operation has truncated the file to 0. Before change_set_classify(). */
void change_set_emptied(struct txn *t, const struct inode *inode);

/* `kind` is STORE_CHANGE_WRITE, STORE_CHANGE_ATTRIB or STORE_CHANGE_REWRITE_END. */
void change_set_classify(struct txn *t, enum store_change_kind kind, const struct inode *inode);

/* A stream is closed (rewrites.h). That is no event of .raft/events or .raft/updates. */
void change_set_close(struct txn *t, const struct inode *inode);

/* The entry's classified records of this kind and inode are not followed by a close yet. */
void change_set_unclosed(struct txn *t, enum store_change_kind kind, uint64_t ino);

/* Records a rewrite's end for its waiters. Takes over the reference to the value. */
void change_set_rewrite_end(struct txn *t, const struct store_rewrite_end *end);

#endif
