/* SPDX-License-Identifier: MIT */
/*
 * cache_dir.h - a client's data directory.
 *
 *     DIR/store.db      the replica
 *     DIR/client        whose replica it is, and what the members have said (struct cache_notes)
 *     DIR/incoming.db   a copy that is being received
 *     DIR/lock          locked while a daemon uses the directory
 *
 * All of it can be fetched again, so what is corrupt is deleted. That must never happen to a
 * member's data: a directory with any of a member's files is refused before anything is created.
 *
 * Any thread that may wait for the disk, one at a time.
 */
#ifndef RAFTFS_CLIENT_CACHE_DIR_H
#define RAFTFS_CLIENT_CACHE_DIR_H

#include "feed/protocol.h"
#include "raft/net/keys.h"
#include "store/store.h"

enum { CACHE_DIR_WHY_BYTES = STORE_WHY_BYTES };

struct cache_notes {
    uint64_t cluster; /* of the replica; 0: unknown or corrupt, so a copy must replace it */
    uint32_t volume;
    uint64_t current_ns;         /* real time at which it was last known to be current; 0: never */
    struct feed_welcome welcome; /* the last one; cluster 0: none yet */
    struct feed_cluster view;
    uint32_t connect_crc; /* of the -connect under which the view was learnt; 0: unknown */
    bool has_revoked_key; /* a member has said so (uplink.c) */
    uint8_t revoked_key_id[KEY_ID_BYTES];
};

/* Whether a member has ever served a client with this directory. */
bool cache_dir_has_run(const char *dir);

/* Makes the directory if need be. The descriptor of its lock, or a negative errno with `why`. */
int cache_dir_lock(const char *dir, char why[CACHE_DIR_WHY_BYTES]);

/* Opens the replica, or makes an empty one if it is missing or corrupt, or with `discard`. */
int cache_dir_open_store(struct store_options options, bool discard, struct store **out,
                         char why[CACHE_DIR_WHY_BYTES]);

/* How much more must be free before a copy of this size can be received and installed. */
uint64_t cache_dir_missing_bytes(const char *dir, uint64_t copy_bytes);

/* The largest copy for which nothing is missing. */
uint64_t cache_dir_room_bytes(const char *dir);

/* All 0 if the file is missing or corrupt. */
void cache_dir_load(const char *dir, struct cache_notes *notes);

/* Replaces the file, durably. 0 or a negative errno. */
struct buf *cache_dir_encode(const struct cache_notes *notes);
int cache_dir_save(const char *dir, const struct buf *encoded);

#endif
