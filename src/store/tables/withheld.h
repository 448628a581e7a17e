/* SPDX-License-Identifier: MIT */
/*
 * withheld.h - the tables of what a replica has received but does not show (replica/withhold.h).
 *
 *     withheld        each such file's effects, in order; `at` is the size of those before
 *     withheld_name   the names that such files have gained, each with the effect that gave it
 *     withheld_dir    how many of those each directory has
 *
 * They are made with their first row, so only replicas have them, and a new copy drops them. They
 * are no part of the fingerprint. Only withheld_any() and withheld_create() work without them.
 *
 * Thread: the one with the writer's transaction.
 */
#ifndef RAFTFS_STORE_TABLES_WITHHELD_H
#define RAFTFS_STORE_TABLES_WITHHELD_H

#include "store/tables/volume_record.h"

void withheld_create(struct sql *sql);

/* Some file that has effects; 0: there is none. */
uint64_t withheld_any(struct sql *sql);
uint64_t withheld_count_files(struct sql *sql);

/* ---- Effects ---- */

/* The size of the file's effects; 0: it has none. */
uint64_t withheld_bytes(struct sql *sql, uint64_t ino);

/* The log index of its first one; likewise. */
uint64_t withheld_since(struct sql *sql, uint64_t ino);

void withheld_add(struct sql *sql, uint64_t index, const struct effect *effect);

/* Removes the file's effects, and appends them to `effects`. */
void withheld_take(struct sql *sql, uint64_t ino, struct array *effects);

/* ---- Names. Each has an EFFECT_LINK or an EFFECT_RENAME. ---- */

/* `dentry` may be NULL. */
bool withheld_find_name(struct sql *sql, uint64_t parent, struct name name, struct dentry *dentry);
void withheld_put_name(struct sql *sql, uint64_t ino, const struct effect *effect);
void withheld_remove_name(struct sql *sql, uint64_t parent, struct name name);
void withheld_list_names(struct sql *sql, uint64_t ino, struct array *effects);

uint64_t withheld_count_names(struct sql *sql, uint64_t dir);

/* The lowest withheld_since() of the files with such a name in the directory; 0: there is none. */
uint64_t withheld_names_since(struct sql *sql, uint64_t dir);

/* The inode's dentries whose names are in `withheld_name` too. */
uint64_t withheld_count_stand_ins(struct sql *sql, uint64_t ino);

/* The name that such an effect gives. */
static inline struct name withheld_name_of(const struct effect *e)
{
    return e->kind == EFFECT_LINK ? e->name : (struct name){e->data, (uint8_t)e->data_bytes};
}

#endif
