/* SPDX-License-Identifier: MIT */
/*
 * searched.h - the directories that one transaction has passed through.
 *
 * Its paths may have half a million names, and each lookup takes two queries, during which no other
 * command is applied. With this cache a directory is looked up once. An entry says that a name is a
 * directory which the caller may search, so it must be removed when that name is deleted, renamed
 * or replaced, or its permissions change. The entries below it stay true.
 *
 * No result depends on it. Names are borrowed from the command. Thread: the transaction's.
 */
#ifndef RAFTFS_STORE_TRANSACTION_SEARCHED_H
#define RAFTFS_STORE_TRANSACTION_SEARCHED_H

#include "base/map.h"
#include "store/transaction/steps.h"

struct searched {
    struct map entries;
    uint64_t seed;
};

void searched_init(struct searched *s);
void searched_close(struct searched *s);

/* The inode number of that name in `parent`; 0: it has no entry. */
uint64_t searched_find(const struct searched *s, uint64_t parent, struct slice name);

/* The name must have no entry yet. */
void searched_add(struct searched *s, uint64_t parent, struct slice name, uint64_t ino);

void searched_remove(struct searched *s, uint64_t parent, struct slice name);

#endif
