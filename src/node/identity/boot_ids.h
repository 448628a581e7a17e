/* SPDX-License-Identifier: MIT */
/*
 * boot_ids.h - the last boot ID of each member, as recorded in the cluster's sessions.
 *
 * Each run of a node opens a session under its own boot ID (datadir.h). The handshake tells a
 * member the last one that its peer knows. If the member's directory does not know that ID, it was
 * rolled back and has lost acknowledged entries. It learns this before it exchanges any vote or
 * acknowledgement with that peer.
 *
 * Any thread.
 */
#ifndef RAFTFS_NODE_IDENTITY_BOOT_IDS_H
#define RAFTFS_NODE_IDENTITY_BOOT_IDS_H

#include <pthread.h>

#include "base/array.h"
#include "store/store.h"

struct boot_ids {
    pthread_mutex_t lock;
    struct array items; /* of struct store_boot_id */
};

void boot_ids_init(struct boot_ids *boot_ids);
void boot_ids_close(struct boot_ids *boot_ids);

/* Adds the boot IDs of the store's sessions. 0 or a negative errno. */
int boot_ids_load(struct boot_ids *boot_ids, struct store *store);

/* Adds the boot ID of one session, unless a later one is known. */
void boot_ids_note(struct boot_ids *boot_ids, uint64_t incarnation, uint64_t boot);

/* 0: none is known. */
uint64_t boot_ids_last(struct boot_ids *boot_ids, uint64_t incarnation);

#endif
