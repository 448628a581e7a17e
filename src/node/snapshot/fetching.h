/* SPDX-License-Identifier: MIT */
/*
 * fetching.h - gets a snapshot from another member, and puts it in the store's place.
 *
 * The leader's log no longer has what this node needs next, says the core, again with each
 * heartbeat. A snapshot then comes in pieces, from whichever member has it:
 *
 *     IDLE        until the core says that one is needed: LOOKING
 *     LOOKING     what have earlier tries left in DIR/snapshots? A whole one: INSTALLING. A part:
 *                 RECEIVING. Nothing: ASKING
 *     ASKING      for any snapshot at or above what is needed, the leader first, then the others in
 *                 turn. The first answer: RECEIVING
 *     RECEIVING   a window of pieces of one snapshot, known by its id, from any member that has
 *                 it. What has come outlives a lost connection, a dead sender and this process.
 *                 All of it: INSTALLING. No member has it any more: ASKING
 *     INSTALLING  applying pauses; the apply thread, when idle, puts the snapshot in the store's
 *                 place; then the core's log starts over behind it: IDLE
 *
 * When none is needed any more, each of them but INSTALLING leads back to IDLE.
 *
 * Nothing has a time limit as a whole: a large snapshot takes as long as it takes, and a second try
 * would take no less. What is limited is silence. An answer that stays away for NO_ANSWER_US sends
 * the ask to the next member, and doubles that limit; a member that lacks this snapshot passes the
 * ask on at once; when nobody has it, or no piece came for NO_PROGRESS_US while the leader's log
 * has moved beyond it, another one is asked for. What fails here (a full disk) is tried again after
 * a pause. A need that is not repeated is none any more. So each state is left by an answer, by the
 * disk, or by time.
 *
 * A store that has met damage is mended in the same way, by any snapshot that is not older:
 * applying pauses at once, so that the store does not move away from what the others can send.
 * Any sound member takes one when asked. A leader also transfers leadership, but need not succeed.
 *
 * A snapshot is scrubbed (store/scrub.h) before it replaces the store. One that fails is not
 * fetched again.
 *
 * Threads: disk work runs on one thread of its own, installing on the apply thread; all functions
 * are the loop's.
 */
#ifndef RAFTFS_NODE_SNAPSHOT_FETCHING_H
#define RAFTFS_NODE_SNAPSHOT_FETCHING_H

#include "node/applier.h"
#include "raft/driver/driver.h"
#include "store/snapshot/snapshot.h"

struct fetching;

struct fetching_options {
    struct store *store;
    struct applier *applier;
    const char *dir; /* DIR/snapshots */
    raft_id self;
    void *ctx;
    void (*wake)(void *ctx); /* call fetching_pump() on the loop's thread */
    /* Whether that member's replica may take this one's place; for `self`, its own snapshots. */
    bool (*allows_source)(void *ctx, const struct raft_driver_status *status, raft_id member);
    /* One that was received has failed its scrub. */
    void (*on_rejected)(void *ctx);
    /* A whole one has come into the directory. */
    void (*on_received)(void *ctx, const struct snapshot *received);
    /* The store's state is the snapshot's. The apply thread. */
    int (*on_replaced)(void *ctx); /* a negative errno: it is called again */
    /* And the driver knows; the newest configuration in it, or NULL. */
    void (*on_installed)(void *ctx, uint64_t index, struct buf *config);
    /* A whole one has come, and only a newer release can read it: none is fetched any more. */
    void (*on_unknown)(void *ctx, uint64_t index);
};

struct fetching *fetching_init(const struct fetching_options *options);

/* Call it once the apply thread has ended. */
void fetching_close(struct fetching *fetching);

/* The leader's log begins behind index. Said again as long as that helps. */
void fetching_need(struct fetching *fetching, uint64_t index, uint64_t now_us);

/* The store is damaged. Said again until on_installed(). */
void fetching_repair(struct fetching *fetching, struct raft_driver *driver, uint64_t now_us);

/* Whether the store may show a snapshot for which on_installed() has not been called. */
bool fetching_is_installing(const struct fetching *fetching);

/* Resumes applying to the damaged store. False: too late, a snapshot is being installed. */
bool fetching_cancel_repair(struct fetching *fetching, struct raft_driver *driver);

/* An answer; `data` is copied. */
void fetching_piece(struct fetching *fetching, raft_id from,
                    const struct raft_net_snapshot_piece *piece, const struct buf *data,
                    uint64_t now_us);

/* This node cannot catch up before one is installed. */
bool fetching_is_needed(const struct fetching *fetching, uint64_t now_us);

/* It needs one, and has failed several times to store, verify or install it, or hangs in that. */
bool fetching_keeps_failing(const struct fetching *fetching, uint64_t now_us);

/*
 * Whether a piece has arrived after since_us, or a snapshot is being checked or installed and
 * `disk_advanced`. A retry after a failure does not count.
 */
bool fetching_has_advanced(const struct fetching *fetching, uint64_t since_us, bool disk_advanced,
                           uint64_t now_us);

/* What has been asked of this member may be lost. */
void fetching_peer_changed(struct fetching *fetching, raft_id peer);

/* Goes on; returns when to call again, UINT64_MAX if only news can bring more. */
uint64_t fetching_pump(struct fetching *fetching, struct raft_driver *driver, uint64_t now_us);

#endif
