/* SPDX-License-Identifier: MIT */
/*
 * starts.h - the last boot ID of each member, as recorded in the cluster's sessions.
 *
 * Each run of a node opens a session under its own boot ID (datadir.h). The handshake tells a
 * member the last one that its peer knows. If the member's directory does not know that ID, it was
 * rolled back and has lost acknowledged entries. It learns this before it exchanges any vote or
 * acknowledgement with that peer.
 *
 * Any thread.
 */
#ifndef RAFTFS_NODE_IDENTITY_STARTS_H
#define RAFTFS_NODE_IDENTITY_STARTS_H

#include <pthread.h>

#include "store/store.h"

struct starts {
    pthread_mutex_t lock;
    struct store_start *items;
    uint32_t count;
    uint32_t capacity;
};

void starts_init(struct starts *starts);
void starts_close(struct starts *starts);

/* Adds the boot IDs of the store's sessions. */
void starts_load(struct starts *starts, struct store *store);

/* Adds the boot ID of one session, unless a later one is known. */
void starts_note(struct starts *starts, uint64_t incarnation, uint64_t boot);

/* 0: none is known. */
uint64_t starts_last(struct starts *starts, uint64_t incarnation);

#endif
