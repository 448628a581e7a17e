/* SPDX-License-Identifier: MIT */
/*
 * hooks.h - the calls that go up, from tables/ to the folders above it.
 *
 * Each change of a row has the same consequences, so the tables trigger them. Every other call
 * within src/store/ goes down (docs/design/architecture.md). store/hooks.c has the one table.
 *
 * Thread: the caller's.
 */
#ifndef RAFTFS_STORE_TABLES_HOOKS_H
#define RAFTFS_STORE_TABLES_HOOKS_H

#include "store/tables/volume_record.h"

struct table_hooks {
    /* apply/change_set.h: for caches, events and history. */
    void (*inode_added)(struct txn *t, const struct inode *inode);
    void (*inode_changed)(struct txn *t, uint64_t ino, const struct inode *inode, bool data);
    void (*name_changed)(struct txn *t, enum store_change_kind kind, uint64_t dir, struct name name,
                         const struct inode *inode);
    void (*renamed)(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                    bool exchange);

    /* capture/effects.h: for clients. */
    void (*add_effect)(struct txn *t, const struct inode *inode, struct effect effect);
    void (*add_row_effect)(struct txn *t, enum effect_kind kind, const struct inode *inode);
    void (*add_name_effect)(struct txn *t, enum effect_kind kind, uint64_t parent, struct name name,
                            const struct inode *inode, uint64_t cookie);
    void (*add_rename_effect)(struct txn *t, const struct rename_end *from,
                              const struct rename_end *to, bool exchange, uint64_t cookie);
    void (*note_volume)(struct txn *t, const struct store_volume *before);
    void (*note_credentials)(struct txn *t);

    /* apply/expiry.h */
    void (*renew_expiry)(struct txn *t, const struct inode *inode);

    /* locks/shm_names.h */
    void (*note_shm_name)(struct txn *t, uint64_t parent, struct name name, uint64_t ino,
                          bool added);
    void (*note_all_shm_names)(struct txn *t, uint32_t before);

    /* orphans/orphans.h */
    bool (*orphan_needs_rows)(struct orphans *orphans, uint64_t ino);
};

extern const struct table_hooks table_hooks;

#endif
