/* SPDX-License-Identifier: MIT */
/*
 * snapshots.h - when a snapshot is taken, and who waits for it.
 *
 * One is due once so many entries have been applied since the newest, but never before the log has
 * grown by the size of that one: snapshots then cost no more I/O than the log itself. One is also
 * taken when somebody asks; whoever asks while one is being taken waits for the next, which holds
 * what was applied when it was asked for.
 *
 * With -o keep one is also taken when an hour begins (a day, a week: the shortest period of which
 * some are kept) and something has changed, and kept ones go, the oldest first, before the disk is
 * so full that the node would have to save on anything else.
 *
 * One that is asked for takes the space of older ones, if it fits only so. With -o keep_free, all
 * go before the node refuses changes. A node whose disk stays full gives them up too, the newest
 * last, if it can then follow the log again. It then takes none unasked until one fits with room to
 * spare, or it would fill the disk again. All three spare a snapshot that is being copied or is yet
 * to be installed, and those of a corrupt store, which may be its last sound copies.
 *
 * One for `raftfsctl restore` (snapshot_purpose) is never the newest, and only borrows its space:
 * no other is deleted early because of it. It goes itself if the disk is low, once its reader has
 * unlocked it. A dry run's goes then in any case, and is taken only if nothing must give way.
 *
 * Threads: one of its own takes them, at normal priority: on busy processors a lower one would let
 * the log outgrow every snapshot. snapshots_stop() any; all else the loop's.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_SNAPSHOTS_H
#define RAFTFS_NODE_SNAPSHOT_SNAPSHOTS_H

#include "backend.h"
#include "store/snapshot/browser.h"
#include "store/snapshot/retention.h"

struct snapshots;

struct snapshots_options {
    struct store *store;
    const char *dir;
    const char *links_dir;           /* for browser_open() */
    const struct handover *handover; /* or NULL; read by snapshots_init() alone */
    uint64_t entries;                /* one is taken after that many; 0: only when ordered */
    struct retention retention;
    void *ctx;
    void (*on_removed)(void *ctx, const char *name); /* see browser_next_removed() */
    void (*on_taken)(void *ctx); /* snapshots_answer() is to be called; on the snapshot thread */
};

/* Looks at what is in the directory. 0 or a negative errno with `why`. */
int snapshots_init(struct snapshots **out, const struct snapshots_options *options,
                   char why[STORE_WHY_BYTES]);

/* Breaks off what is being taken; orders that wait, and later ones, fail with -EINTR. */
void snapshots_stop(struct snapshots *snapshots);

void snapshots_close(struct snapshots *snapshots);

/* One was received from another node; it is in the directory. */
void snapshots_received(struct snapshots *snapshots, const struct snapshot *received);

/* A member needs one at or above index and found none: takes one soon. */
void snapshots_want(struct snapshots *snapshots, uint64_t index);

/* The newest is damaged: takes another. */
void snapshots_renew(struct snapshots *snapshots);

/* The same if installing it has taken its room, and another fits. Any thread that may wait. */
void snapshots_renew_if_gone(struct snapshots *snapshots);

/* Whether the store is fit for taking one; false until it is said. */
void snapshots_set_sound(struct snapshots *snapshots, bool is_sound);

/* Whether the disk is too full for the node to accept changes. */
void snapshots_set_full(struct snapshots *snapshots, bool is_full);

/* The size of those that are there. Any thread. */
uint64_t snapshots_bytes(const struct snapshots *snapshots);

/* Up to index is applied; those entries took log_bytes in the log. */
void snapshots_applied(struct snapshots *snapshots, uint64_t index, uint64_t log_bytes);

/* Takes one; order->done() when it is on disk. */
void snapshots_order(struct snapshots *snapshots, struct backend_order *order);
void snapshots_cancel(struct snapshots *snapshots, struct backend_order *order);

/* Answers the orders that are carried out. */
void snapshots_answer(struct snapshots *snapshots);

/* The trees of all that are there. */
struct browser *snapshots_browser(const struct snapshots *snapshots);

/* The newest one; index 0 if there is none. */
struct snapshot snapshots_newest(struct snapshots *snapshots);

/* The one that is being taken holds at least this index; 0: none is being taken. */
uint64_t snapshots_taking_index(struct snapshots *snapshots);

/* The last one could not be taken. */
bool snapshots_have_failed(struct snapshots *snapshots);

/* Whether one is being taken, so that the disk holds one more than usual. Any thread. */
bool snapshots_is_taking(const struct snapshots *snapshots);

/* A file in the directory that cannot be read, if any. */
struct snapshot_fault snapshots_fault(struct snapshots *snapshots);

/* The text of .raft/snapshot; bytes written. */
size_t snapshots_text(struct snapshots *snapshots, char *out, size_t out_bytes);

#endif
