/* SPDX-License-Identifier: MIT */
/*
 * applier.h - hands committed entries to the store, and tells what they came to.
 *
 * What is little work is applied by the loop itself, at once, and saved later (store/batch.c): a
 * client that makes one change after the other waits for no other thread. All else is applied by
 * the apply thread, which may wait for a disk, and which leaves little entries unsaved too. First
 * comes a save that is due, then entries, then garbage. While it has entries the loop applies none.
 *
 * Threads: all functions and callbacks are the loop's, save what says otherwise.
 */
#ifndef RAFTFS_NODE_APPLIER_H
#define RAFTFS_NODE_APPLIER_H

#include "base/inbox.h"
#include "raft/log/log.h"
#include "store/store.h"

struct applier;

struct applier_options {
    struct store *store;
    struct inbox *inbox;
    void *ctx;
    /*
     * A batch is visible to queries; its entries and their results, then the index reached and what
     * those entries take in the log.
     */
    void (*on_result)(void *ctx, const struct store_result *result);
    void (*on_config)(void *ctx, const struct raft_entry *entry);
    void (*on_applied)(void *ctx, uint64_t index, uint64_t log_bytes);
    /* The store is damaged: nothing is applied any more until applier_go_on(). */
    void (*on_damage)(void *ctx);
    /* Nor is it here: the entries from this one on have a command of a newer release. */
    void (*on_unknown)(void *ctx, uint64_t index);
};

struct applier *applier_init(const struct applier_options *options);

/* Entries that follow the last ones without a gap; their references pass over. */
void applier_add(struct applier *applier, const struct raft_entry *entries, uint32_t count);

/* Whether entries were added whose callbacks have not run yet. */
bool applier_has_pending(const struct applier *applier);

/* The apply thread's processor time; 0 while it retries failed work. Any thread. */
uint64_t applier_busy_ms(const struct applier *applier);

/* The negative errno with which applying or saving is failing and being retried; or 0. */
int applier_error(const struct applier *applier);

/* The processor time that the apply thread has used. */
uint64_t applier_cpu_us(const struct applier *applier);

/*
 * Runs `call` on the apply thread once all that was added is applied, unless it is closed before.
 * One at a time, and nothing is added until it has run.
 */
void applier_call(struct applier *applier, void (*call)(void *ctx), void *ctx);

/*
 * A store that was damaged is whole again, from within applier_call(): what is added is applied.
 * The apply thread.
 */
void applier_go_on(struct applier *applier);

/*
 * Applies what was added, unless the store is damaged or has no room, then stops. The inbox still
 * has its results. Once the loop has ended.
 */
void applier_close(struct applier *applier);
void applier_free(struct applier *applier);

#endif
