/* SPDX-License-Identifier: MIT */
#include "fuse/cache/leaving_inodes.h"

#include "base/memory.h"
#include "store/batch.h"
#include "store/store.h"

struct leaving_inode {
    struct map_link link;
    struct list_link by_age;
    uint64_t until_us;
};

void leaving_inodes_init(struct leaving_inodes *leaving)
{
    map_init(&leaving->inodes);
    list_init(&leaving->by_age);
}

void leaving_inodes_close(struct leaving_inodes *leaving)
{
    map_free_all(&leaving->inodes, offsetof(struct leaving_inode, link));
}

static bool may_be_removing(const struct leaving_inodes *leaving, struct store *store)
{
    return store_applied_index(store) == leaving->index && batch_may_run(store);
}

static void expire(struct leaving_inodes *leaving, struct store *store, uint64_t now_us)
{
    list_for_each (link, &leaving->by_age) {
        struct leaving_inode *oldest = list_entry(link, struct leaving_inode, by_age);
        if (now_us < oldest->until_us || may_be_removing(leaving, store))
            break;
        map_remove(&leaving->inodes, &oldest->link);
        list_remove(&oldest->by_age);
        memory_free(oldest);
    }
}

bool leaving_inodes_has(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                        uint64_t now_us)
{
    expire(leaving, store, now_us);
    return map_find(&leaving->inodes, ino) != NULL;
}

void leaving_inodes_add(struct leaving_inodes *leaving, struct store *store, uint64_t ino,
                        uint64_t now_us)
{
    const bool is_there = leaving_inodes_has(leaving, store, ino, now_us);
    leaving->index = store_applied_index(store);
    if (is_there)
        return;
    struct leaving_inode *inode = memory_alloc(sizeof(*inode));
    *inode = (struct leaving_inode){.until_us = now_us + LEAVING_US};
    map_insert(&leaving->inodes, ino, &inode->link);
    list_push_back(&leaving->by_age, &inode->by_age);
}
