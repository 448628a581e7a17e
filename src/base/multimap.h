/* SPDX-License-Identifier: MIT */
/*
 * multimap.h - lists of objects, each list found by a 64-bit number.
 *
 * For numbers that many objects share: in a map (map.h), those would make one long chain, which
 * other numbers walk too. No lock of its own, and objects are allocated by the caller.
 */
#ifndef RAFTFS_BASE_MULTIMAP_H
#define RAFTFS_BASE_MULTIMAP_H

#include "base/list.h"
#include "base/map.h"

struct multimap {
    struct map lists; /* none is empty */
};

struct multimap_link {
    struct list_link link;
    struct multimap_list *list;
};

void multimap_init(struct multimap *multimap);
void multimap_close(struct multimap *multimap);

void multimap_insert(struct multimap *multimap, uint64_t key, struct multimap_link *link);
void multimap_remove(struct multimap *multimap, struct multimap_link *link);

static inline bool multimap_is_empty(const struct multimap *multimap)
{
    return multimap->lists.count == 0;
}

size_t multimap_count(const struct multimap *multimap, uint64_t key);

/* The oldest with that number, and then the others in turn; NULL when there is none (left). */
struct multimap_link *multimap_first(const struct multimap *multimap, uint64_t key);
struct multimap_link *multimap_next(const struct multimap_link *link);

/* Those with that number. The body may remove the current link, but no other. */
#define multimap_for_each(link, multimap, key)                                      \
    for (struct multimap_link * (link) = multimap_first(multimap, key), *following; \
         (link) && (following = multimap_next(link), 1); (link) = following)

#endif
