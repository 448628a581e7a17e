/* SPDX-License-Identifier: MIT */
#include "store/transaction/searched.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/memory.h"

struct searched_entry {
    struct map_link link;
    uint64_t parent;
    struct slice name;
    uint64_t ino;
};

static uint64_t key_of(const struct searched *s, uint64_t parent, struct slice name)
{
    uint64_t seed = XXH3_64bits_withSeed(&parent, sizeof(parent), s->seed);
    return XXH3_64bits_withSeed(name.data, name.bytes, seed);
}

static struct searched_entry *find_entry(const struct searched *s, uint64_t parent,
                                         struct slice name)
{
    for (struct map_link *link = map_find(&s->entries, key_of(s, parent, name)); link;
         link = map_next(link)) {
        struct searched_entry *entry = map_entry(link, struct searched_entry, link);
        if (entry->parent == parent && entry->name.bytes == name.bytes &&
            memcmp(entry->name.data, name.data, name.bytes) == 0)
            return entry;
    }
    return NULL;
}

static void free_entry(struct searched *s, struct searched_entry *entry)
{
    map_remove(&s->entries, &entry->link);
    memory_free(entry);
}

void searched_init(struct searched *s)
{
    map_init(&s->entries);
    s->seed = clock_mono_us(); /* so that a sender cannot choose names that share a bucket */
}

void searched_close(struct searched *s)
{
    for (struct map_link *link; (link = map_any(&s->entries));)
        free_entry(s, map_entry(link, struct searched_entry, link));
    map_close(&s->entries);
}

uint64_t searched_find(const struct searched *s, uint64_t parent, struct slice name)
{
    const struct searched_entry *entry = find_entry(s, parent, name);
    return entry ? entry->ino : 0;
}

void searched_add(struct searched *s, uint64_t parent, struct slice name, uint64_t ino)
{
    assert(ino != 0 && !find_entry(s, parent, name));
    struct searched_entry *entry = memory_alloc(sizeof(*entry));
    *entry = (struct searched_entry){.parent = parent, .name = name, .ino = ino};
    map_insert(&s->entries, key_of(s, parent, name), &entry->link);
}

void searched_remove(struct searched *s, uint64_t parent, struct slice name)
{
    struct searched_entry *entry = find_entry(s, parent, name);
    if (entry)
        free_entry(s, entry);
}
