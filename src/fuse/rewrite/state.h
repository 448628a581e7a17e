/* SPDX-License-Identifier: MIT */
/*
 * state.h - this folder's part of a handle and an inode.
 *
 * Thread: the loop's, unless stated. Atomic fields are as in file/inode.h.
 */
#ifndef RAFTFS_FUSE_REWRITE_STATE_H
#define RAFTFS_FUSE_REWRITE_STATE_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "fuse/request/timer.h"
#include "fuse/rewrite/handle_states.h"
#include "store/store.h"

/* These two are level8.h's. */
struct level8_inode {
    _Atomic(uint64_t) truncated_version; /* emptied by a command of ours that got no result */
    uint32_t plain_changes;              /* of the content, by this node, outside of rewrites */
    bool has_idle_rewrite; /* the ledger may have one without a turn that may replace */
};

struct level8_rewriter {
    bool store_decides; /* so these rules do not apply */
    uint32_t base_plain_changes;
    uint64_t base_us;
    bool is_in_doubt;     /* a command that would empty it has timed out since */
    bool has_other_value; /* a rewrite that it has displaced on this node has written on */
    bool expects_empty;   /* its write in flight is at offset 0, and does not empty the file */
};

/* rewrite.h */
struct rewriter {
    enum rewrite_state state;
    bool written;              /* the handle was, as a rewrite or not */
    bool guessed;              /* committed early: at SEEK_END, or for lack of knowledge */
    struct list_link of_inode; /* with the turn */
    struct list_link of_mount;

    /* The claiming command that is in flight. */
    uint32_t claiming;
    uint32_t turns; /* the inode's, when it was sent */
    bool displaces;

    /* When the handle emptied the file; with `may_be_intact`, when the node stopped. */
    uint64_t base_version;
    uint32_t base_tree_replacements;
    bool shares;        /* the file has parts, so its first write does not empty it */
    bool may_be_intact; /* it counts as displaced only for the gap of a planned stop */

    uint8_t *copy;
    size_t copy_bytes;
    size_t copy_capacity;
    bool copy_lost; /* the value is not just what its writes say */

    struct timer tick;
    pid_t thread;   /* the writer */
    uint64_t files; /* its descriptor table, which tells writers apart that have no thread id */
    bool writing;
    uint32_t activity; /* of that thread, at the last tick */
    uint32_t idle_ms;
    uint32_t age_ms;
    uint32_t leaderless_ms;

    struct level8_rewriter level8;
};

struct handle_rewrite {
    struct rewriter rewriter;
    enum deferred_state deferred_state;
    struct deferred *deferred; /* its pending change, or nullptr (deferred.h) */
    bool owes_close;           /* see stream_set_owes_close() */

    /* descriptor_search.h */
    bool closed_by_opener; /* that process may have closed one of its descriptors */
    pid_t cleared;         /* a process that was searched in full, and has none */
};

struct inode_rewrite {
    /* The last version since it was opened at which the content was */
    _Atomic(uint64_t) emptied_version;
    _Atomic(uint64_t) overtaking_version; /* emptied, but not by a swap (deferred.c) */
    _Atomic(uint64_t) written_version;    /* changed by this node since a rewrite's last WRITE */

    _Atomic(int64_t) needless_emptying_ns; /* the stamp of one in a queue; or 0 */

    /* deferred.h */
    struct deferred *pending;
    uint32_t emptying;           /* writes in flight that empty the file */
    struct list behind_emptying; /* truncations that wait for them */

    /* rewrite.h */
    struct list rewriters; /* which have this node's turn */
    struct list openers;   /* OPENs that wait for it */
    struct list claims;    /* commands that wait for the cluster's turn */
    bool claimed;          /* the store may have a claim that this node has to end */
    bool marked;           /* and has granted it */
    bool orphan_marked;
    uint64_t chained_us;        /* since when its rewrites form a chain; 0: they do not */
    uint32_t turns;             /* how often the store has given this node its turn */
    uint32_t progress;          /* how often a turn has passed, here or in the cluster */
    uint64_t rewritten_version; /* of the last change within a rewrite; 0: unknown */
    struct ending *ending;      /* rewrite_ending.h: one that waits for a ride */
    struct level8_inode level8;

    /* stream.h */
    uint32_t closes_owed;      /* by its handles */
    bool has_unreported_close; /* the next end reports it */

    /* waiting_readers.h */
    atomic_uint reader_count;
    _Atomic(uint64_t) premature_index; /* with which the last such end is applied */
    struct list readers;
    struct store_rewrite_end end; /* the last one, while it has readers */
    uint64_t overdue_version;     /* for which a local read's wait has timed out */
    uint64_t whole_version;       /* left by this node's last rewrite, though it may be marked */
};

/* ---- A handle ---- */

/* It is all zero. `tree_replacements` is the mount's. */
static inline void rewrite_init_handle(struct handle_rewrite *handle, uint32_t tree_replacements)
{
    handle->rewriter.base_tree_replacements = tree_replacements;
}

/* The handle becomes one of the inode's. */
static inline void rewrite_attach(const struct handle_rewrite *handle, struct inode_rewrite *inode)
{
    inode->closes_owed += handle->owes_close;
}

static inline void rewrite_detach(const struct handle_rewrite *handle, struct inode_rewrite *inode)
{
    inode->closes_owed -= handle->owes_close;
}

/* Asserts the invariants of a handle that is not in the middle of a transition. */
void rewrite_check(const struct handle_rewrite *handle, const struct inode_rewrite *inode);

[[nodiscard]] static inline bool deferred_is_pending(const struct handle_rewrite *handle)
{
    return handle->deferred != nullptr;
}

[[nodiscard]] static inline enum deferred_state
deferred_state_of(const struct handle_rewrite *handle)
{
    return handle->deferred_state;
}

[[nodiscard]] static inline bool rewrite_is_under_way(const struct handle_rewrite *handle)
{
    return rewrite_is_active(handle->rewriter.state);
}

[[nodiscard]] static inline bool rewrite_holds_turn(const struct handle_rewrite *handle)
{
    return rewrite_has_turn(handle->rewriter.state);
}

/* Whether it has neither a deferred change nor a rewrite. */
[[nodiscard]] static inline bool rewrite_is_idle(const struct handle_rewrite *handle)
{
    return handle->deferred_state == DEFERRED_NONE && handle->rewriter.state == REWRITE_NONE;
}

/* As a rewrite or not. */
[[nodiscard]] static inline bool rewrite_has_written(const struct handle_rewrite *handle)
{
    return handle->rewriter.written;
}

/* Whether the rules of level8.h do not apply to it. */
[[nodiscard]] static inline bool rewrite_is_left_to_store(const struct handle_rewrite *handle)
{
    return handle->rewriter.level8.store_decides;
}

/* Whether its first write is still to come, and would replace another rewrite's value. */
[[nodiscard]] static inline bool rewrite_may_replace(const struct handle_rewrite *handle,
                                                     const struct inode_rewrite *inode)
{
    const struct rewriter *w = &handle->rewriter;
    return rewrite_is_active(w->state) && !w->written && !w->shares &&
           (w->level8.store_decides || w->level8.base_plain_changes == inode->level8.plain_changes);
}

/* Whether its truncation is committed early for lack of knowledge. */
static inline void rewrite_set_guessed(struct handle_rewrite *handle, bool is_guessed)
{
    handle->rewriter.guessed = is_guessed;
}

/* ---- An inode ---- */

/* It is all zero. */
void rewrite_init_inode(struct inode_rewrite *inode);

/* Whether nothing here refers to it. */
[[nodiscard]] bool rewrite_is_unused(const struct inode_rewrite *inode);

/* A change of its content. The applying thread, under mount->files->open_lock. */
void rewrite_note_change(struct inode_rewrite *inode, const struct store_change *change);

/* `is_swap`: as in struct store_change. */
void rewrite_note_emptied(struct inode_rewrite *inode, uint64_t version, bool is_swap);

/*
 * A buffered truncation with this stamp has found the file empty. It will not count for
 * `emptied_version`: its own rewrite cannot know its version, and would take it for another's.
 */
static inline void rewrite_note_needless_emptying(struct inode_rewrite *inode, int64_t ctime_ns)
{
    inode->needless_emptying_ns = ctime_ns;
}

static inline void rewrite_note_orphan_mark(struct inode_rewrite *inode)
{
    inode->orphan_marked = true;
}

/* The ledger has a rewrite of it that may replace, but has no turn. */
static inline void rewrite_note_idle_in_ledger(struct inode_rewrite *inode)
{
    inode->level8.has_idle_rewrite = true;
}

[[nodiscard]] static inline bool deferred_is_any_pending(const struct inode_rewrite *inode)
{
    return inode->pending != nullptr;
}

/* Whether the store has granted this node's claim. */
[[nodiscard]] static inline bool rewrite_is_marked(const struct inode_rewrite *inode)
{
    return inode->marked;
}

/* Whether any rewrite has this node's turn. */
[[nodiscard]] static inline bool rewrite_is_turn_taken(const struct inode_rewrite *inode)
{
    return !list_is_empty(&inode->rewriters);
}

[[nodiscard]] static inline bool rewrite_has_readers(const struct inode_rewrite *inode)
{
    return inode->reader_count > 0;
}

/* For request_park_in_line(). */
[[nodiscard]] static inline const uint32_t *rewrite_progress_of(const struct inode_rewrite *inode)
{
    return &inode->progress;
}

#endif
