/* SPDX-License-Identifier: MIT */
/*
 * touched.h - what one batch has touched, for caches of names, attributes and content.
 *
 * Collected while the batch is applied, in order; the same thing may occur twice. Owned by the
 * applying thread.
 */
#ifndef RAFTFS_STORE_TOUCHED_H
#define RAFTFS_STORE_TOUCHED_H

#include "store/tables/tree.h"

struct cache;

struct touched {
    struct cache *cache; /* keeps small contents; NULL: there is none */
    struct store_touched *items;
    uint32_t count;
    uint32_t shown; /* of them are visible already, and stay as they are */
    uint32_t capacity;
    uint32_t op; /* store_touched.op, of what is touched now */

    struct store_rewrite_end *ends; /* which own their values */
    uint32_t end_count;
    uint32_t ends_shown;
    uint32_t end_capacity;
};

void touched_clear(struct touched *touched);

/* `inode` as it is now; NULL: it is gone, or about to change. */
void touched_inode(struct touched *touched, uint64_t ino, const struct inode *inode, bool data);
void touched_new_inode(struct touched *touched, const struct inode *inode);
void touched_name(struct touched *touched, uint64_t dir, const char *name, uint8_t name_bytes,
                  uint64_t ino, bool added);
void touched_emptied(struct touched *touched, const struct inode *inode);
void touched_mark_cleared(struct touched *touched, const struct inode *inode);

/* The reference to its value passes over. */
void touched_rewrite_end(struct touched *touched, const struct store_rewrite_end *end);

void touched_free(struct touched *touched);

#endif
