/* SPDX-License-Identifier: MIT */
/*
 * effects.h - records what each entry does to the volumes that have clients.
 *
 * An *effect* is one call that changes rows (tree.c, content.c, xattrs.c) or classifies a change
 * (change_set.c). A client makes the same calls on its replica (redo.h), which drives its caches,
 * orphans and events as on a member. It runs no rule, so it needs no state from outside its volume.
 *
 * The effects of an entry are collected in one log, which a rollback truncates. At the entry's end
 * they become one record for each volume (volume_record.h), which is handed out once it is visible.
 *
 * Every effect also makes the entry the volume's last change. That is replicated, so it happens on
 * all members, whether or not they record.
 *
 * Thread: the one that applies.
 */
#ifndef RAFTFS_STORE_CAPTURE_EFFECTS_H
#define RAFTFS_STORE_CAPTURE_EFFECTS_H

#include "store/tables/volume_record.h"

/* Part of a change set. */
struct effects {
    bool wanted;
    bool credentials_changed;
    struct array log;     /* of the entry being applied */
    struct array changes; /* struct store_volume_change, which own their records */
    size_t visible_bytes; /* of `changes` */
};

void effects_clear(struct effects *effects);
void effects_free(struct effects *effects);

void effects_end_entry(struct txn *t);

/* Calls the options' callbacks for what is visible. */
void effects_notify(const struct effects *effects, const struct store_options *options);

/* Before the entry's first change of this row. */
void effects_note_volume(struct txn *t, const struct store_volume *before);
void effects_note_credentials(struct txn *t);

/* ---- Effects. Each does nothing for an inode that is in no volume. ---- */

/* Its first number is the inode, and is filled in here. */
void effects_add(struct txn *t, const struct inode *inode, struct effect effect);

/* EFFECT_ADD or EFFECT_UPDATE. */
void effects_add_row(struct txn *t, enum effect_kind kind, const struct inode *inode);

/* EFFECT_LINK or EFFECT_UNLINK. */
void effects_add_name(struct txn *t, enum effect_kind kind, uint64_t parent, struct name name,
                      const struct inode *inode, uint64_t cookie);

/* `cookie` is that of the new name. */
void effects_add_rename(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                        bool exchange, uint64_t cookie);

/* Only after a change of that inode in the same entry. */
void effects_add_unclosed(struct txn *t, enum store_change_kind kind, uint64_t ino);

/* `inode` is NULL if it is gone: then only a client that has the next turn is told. */
void effects_add_rewrite_end(struct txn *t, const struct inode *inode,
                             const struct store_rewrite_end *end);

#endif
