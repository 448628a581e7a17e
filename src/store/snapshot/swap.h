/* SPDX-License-Identifier: MIT */
/*
 * swap.h - installs a snapshot in a new member by replacing the file store.db.
 *
 * A transaction (install.c) writes each page twice, and needs space for both copies. An empty store
 * has no state that anybody uses, so the snapshot is instead copied to a staged file, which is
 * synced and renamed to store.db. A crash leaves the old file or the new one, and store_open()
 * removes a staged one.
 *
 * The write-ahead log keeps its file. It is emptied and synced before the rename, and the rename is
 * synced before the next transaction. Otherwise a power cut could combine the frames of one
 * database with the pages of the other.
 *
 * SQLite's connections cannot follow a rename, so all are closed before it and opened after it.
 *
 * Thread: the one that installs, under writer_lock.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_SWAP_H
#define RAFTFS_STORE_SNAPSHOT_SWAP_H

#include "store/store_state.h"

/* Whether the store is a member's, is empty, and has space for a staged file of this size. */
bool swap_is_possible(struct store *store, uint64_t snapshot_bytes);

/*
 * The caller has no connection of its own to store.db. 0, or a negative errno: the state is then
 * the old one. In both cases the caller must call readers_let_go().
 */
int swap_store(struct store *store, const char *snapshot_path);

/* Copies a snapshot to the database `to`, which is new. `pace` may be NULL. Does not sync it. */
struct pace;
int swap_copy(const char *snapshot_path, const char *to, const struct pace *pace);

#endif
