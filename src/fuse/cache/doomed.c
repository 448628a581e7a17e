/* SPDX-License-Identifier: MIT */
#include "fuse/cache/doomed.h"

#include "base/memory.h"

struct doom {
    struct map_link link;
    struct list_link by_age;
    uint64_t until_us;
};

void doomed_init(struct doomed *doomed)
{
    map_init(&doomed->inodes);
    list_init(&doomed->by_age);
}

void doomed_close(struct doomed *doomed)
{
    map_free_all(&doomed->inodes, offsetof(struct doom, link));
}

static void expire(struct doomed *doomed, uint64_t now_us)
{
    list_for_each (link, &doomed->by_age) {
        struct doom *oldest = list_entry(link, struct doom, by_age);
        if (now_us < oldest->until_us)
            break;
        map_remove(&doomed->inodes, &oldest->link);
        list_remove(&oldest->by_age);
        memory_free(oldest);
    }
}

bool doomed_has(struct doomed *doomed, uint64_t ino, uint64_t now_us)
{
    expire(doomed, now_us);
    return map_find(&doomed->inodes, ino) != NULL;
}

void doomed_add(struct doomed *doomed, uint64_t ino, uint64_t now_us)
{
    if (doomed_has(doomed, ino, now_us))
        return;
    struct doom *doom = memory_alloc(sizeof(*doom));
    *doom = (struct doom){.until_us = now_us + DOOMED_US};
    map_insert(&doomed->inodes, ino, &doom->link);
    list_push_back(&doomed->by_age, &doom->by_age);
}
