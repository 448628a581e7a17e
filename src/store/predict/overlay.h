/* SPDX-License-Identifier: MIT */
/*
 * overlay.h - pending changes (predict.h), as queries see them.
 *
 * store_lookup(), store_getattr(), store_parent() and the attributes in a listing show them; so do
 * the queries of extended attributes and of access. A removed inode has nlink 0 meanwhile. Content,
 * link targets, the names in a listing, and transactions show only what is applied: their callers
 * first wait until overlay_number() is retired.
 *
 * Any thread. While nothing is pending, a query pays one atomic load.
 */
#ifndef RAFTFS_STORE_PREDICT_OVERLAY_H
#define RAFTFS_STORE_PREDICT_OVERLAY_H

#include "store/types.h"

struct store;

/*
 * The number of the inode's last pending change, which for a directory includes those of its names.
 * 0: it has none, and `attr` is left alone. `attr` may be NULL.
 */
uint64_t overlay_number(struct store *store, uint64_t ino, struct store_attr *attr);

/* While it is hidden, this thread's queries show only what is applied. */
void overlay_hide(bool hides);
bool overlay_is_shown(const struct store *store); /* and something is pending */

/* For query.c, which asks the tree if these give OVERLAY_UNKNOWN. Otherwise as in store.h. */
enum { OVERLAY_UNKNOWN = 1 };
int overlay_lookup(struct store *store, uint64_t dir, const char *name, size_t name_bytes,
                   struct store_attr *attr);
int overlay_parent(struct store *store, uint64_t dir, uint64_t *parent);

#endif
