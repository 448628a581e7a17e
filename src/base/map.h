/* SPDX-License-Identifier: MIT */
/*
 * map.h - objects found by a 64-bit number, through a link inside them.
 *
 * Chained buckets that double as the map fills. Several objects may have the same number; walk them
 * with map_next(). No lock of its own, and objects are allocated by the caller.
 */
#ifndef RAFTFS_BASE_MAP_H
#define RAFTFS_BASE_MAP_H

#include <stddef.h>
#include <stdint.h>

struct map_link {
    uint64_t key;
    struct map_link *next;
};

struct map {
    struct map_link **buckets;
    size_t bucket_count; /* a power of two */
    size_t count;
    size_t first_bucket; /* those before it are empty */
};

/* The object of type `type` whose member `member` is `link`; NULL for NULL. */
#define map_entry(link, type, member) ((type *)map_object(link, offsetof(type, member)))

static inline void *map_object(const void *link, size_t offset)
{
    return link ? (char *)link - offset : NULL;
}

void map_init(struct map *map);
void map_close(struct map *map);

/* Frees each object, whose link is at `link_offset`, with memory_free(), and closes the map. */
void map_free_all(struct map *map, size_t link_offset);

void map_insert(struct map *map, uint64_t key, struct map_link *link);
void map_remove(struct map *map, struct map_link *link);

/* One with that number, and then the others in turn; NULL when there is none (left). */
struct map_link *map_find(const struct map *map, uint64_t key);
struct map_link *map_next(const struct map_link *link);

/* Any of all, or NULL. To empty a map by it takes one pass over the buckets. */
struct map_link *map_any(struct map *map);

/* The one behind `link` in the map's own order, or NULL; behind NULL comes the first. */
struct map_link *map_after(const struct map *map, const struct map_link *link);

/* All in turn. The body may remove the present one, and must change the map in no other way. */
#define map_for_each(link, map)                                    \
    for (struct map_link *link = map_after(map, NULL), *following; \
         link && (following = map_after(map, link), 1); link = following)

#endif
