/* SPDX-License-Identifier: MIT */
#include "base/multimap.h"

#include "base/memory.h"

struct multimap_list {
    struct map_link link;
    struct list members;
    size_t count;
};

void multimap_init(struct multimap *multimap)
{
    map_init(&multimap->lists);
}

void multimap_close(struct multimap *multimap)
{
    map_close(&multimap->lists);
}

static struct multimap_list *find(const struct multimap *multimap, uint64_t key)
{
    return map_entry(map_find(&multimap->lists, key), struct multimap_list, link);
}

void multimap_insert(struct multimap *multimap, uint64_t key, struct multimap_link *link)
{
    struct multimap_list *list = find(multimap, key);
    if (!list) {
        list = memory_zalloc(sizeof(*list));
        list_init(&list->members);
        map_insert(&multimap->lists, key, &list->link);
    }
    list_push_back(&list->members, &link->link);
    list->count++;
    link->list = list;
}

void multimap_remove(struct multimap *multimap, struct multimap_link *link)
{
    struct multimap_list *list = link->list;
    list_remove(&link->link);
    link->list = NULL;
    if (--list->count > 0)
        return;
    map_remove(&multimap->lists, &list->link);
    memory_free(list);
}

size_t multimap_count(const struct multimap *multimap, uint64_t key)
{
    const struct multimap_list *list = find(multimap, key);
    return list ? list->count : 0;
}

struct multimap_link *multimap_first(const struct multimap *multimap, uint64_t key)
{
    const struct multimap_list *list = find(multimap, key);
    return list ? list_entry(list_first(&list->members), struct multimap_link, link) : NULL;
}

struct multimap_link *multimap_next(const struct multimap_link *link)
{
    return list_entry(list_next(&link->list->members, &link->link), struct multimap_link, link);
}
