/* SPDX-License-Identifier: MIT */
#include "fuse/cache/leaving_inodes.h"

#include "base/memory.h"
#include "store/batch.h"
#include "store/store.h"

struct doom {
    struct map_link link;
    struct list_link by_age;
    uint64_t until_us;
};

void leaving_inodes_init(struct leaving_inodes *doomed)
{
    map_init(&doomed->inodes);
    list_init(&doomed->by_age);
}

void leaving_inodes_close(struct leaving_inodes *doomed)
{
    map_free_all(&doomed->inodes, offsetof(struct doom, link));
}

static bool may_be_removing(const struct leaving_inodes *doomed, struct store *store)
{
    return store_applied_index(store) == doomed->index && batch_may_run(store);
}

static void expire(struct leaving_inodes *doomed, struct store *store, uint64_t now_us)
{
    list_for_each (link, &doomed->by_age) {
        struct doom *oldest = list_entry(link, struct doom, by_age);
        if (now_us < oldest->until_us || may_be_removing(doomed, store))
            break;
        map_remove(&doomed->inodes, &oldest->link);
        list_remove(&oldest->by_age);
        memory_free(oldest);
    }
}

bool leaving_inodes_has(struct leaving_inodes *doomed, struct store *store, uint64_t ino,
                        uint64_t now_us)
{
    expire(doomed, store, now_us);
    return map_find(&doomed->inodes, ino) != NULL;
}

void leaving_inodes_add(struct leaving_inodes *doomed, struct store *store, uint64_t ino,
                        uint64_t now_us)
{
    const bool is_there = leaving_inodes_has(doomed, store, ino, now_us);
    doomed->index = store_applied_index(store);
    if (is_there)
        return;
    struct doom *doom = memory_alloc(sizeof(*doom));
    *doom = (struct doom){.until_us = now_us + DOOMED_US};
    map_insert(&doomed->inodes, ino, &doom->link);
    list_push_back(&doomed->by_age, &doom->by_age);
}
