/* SPDX-License-Identifier: MIT */
/*
 * buffering_table.h - how the store keeps buffering.h's answers current.
 *
 * Rules note the volumes that they concern (volumes_note_buffering()). Their rows are staged
 * within the transaction, where reading may still fail it, and published when it becomes visible.
 *
 * Under the store's writer_lock.
 */
#ifndef RAFTFS_STORE_BUFFERING_BUFFERING_TABLE_H
#define RAFTFS_STORE_BUFFERING_BUFFERING_TABLE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/map.h"
#include "store/buffering/buffering.h"

struct sql;

/* A store's. */
struct buffering_table {
    struct array noted;  /* volume IDs */
    struct array staged; /* of struct store_buffering */

    pthread_mutex_t lock; /* of the next two; held for microseconds */
    struct map volumes;
    struct list delegated; /* those that store_list_delegations() gives */
    _Atomic(uint64_t) version;
    atomic_bool has_volumes;
    atomic_bool has_delegations;
};

void buffering_init(struct buffering_table *table);
void buffering_free(struct buffering_table *table);

/* Each replaces what was staged. Errors stay in the transaction. */
void buffering_stage_noted(struct store *store);
void buffering_stage_all(struct store *store, struct sql *sql, uint32_t level);

void buffering_publish(struct buffering_table *table);

#endif
