/* SPDX-License-Identifier: MIT */
#include "store/cache/touched.h"

#include <string.h>

#include "base/memory.h"
#include "store/cache/cache.h"

enum { FIRST_CAPACITY = 64, LOOK_BACK = 4 };

void touched_clear(struct touched *t)
{
    for (uint32_t i = 0; i < t->end_count; i++)
        buf_unref(t->ends[i].value);
    t->count = t->shown = t->end_count = t->ends_shown = 0;
}

static struct store_touched *add(struct touched *t)
{
    if (t->count == t->capacity) {
        t->capacity = t->capacity ? 2 * t->capacity : FIRST_CAPACITY;
        t->items = memory_realloc(t->items, t->capacity * sizeof(*t->items));
    }
    return &t->items[t->count++];
}

static void set_inode(const struct touched *t, struct store_touched *item,
                      const struct inode *inode)
{
    static const struct store_attr none;
    item->attr = inode ? inode->attr : none;
    item->content = inode && t->cache ? cache_keep(t->cache, inode) : 0;
}

/* One command touches an inode's content and its attributes: that is one item. */
static struct store_touched *touch(struct touched *t, uint64_t ino, const struct inode *inode,
                                   bool data)
{
    for (uint32_t i = 1; i <= LOOK_BACK && i <= t->count - t->shown; i++) {
        struct store_touched *item = &t->items[t->count - i];
        if (item->ino != ino || item->name_bytes)
            continue;
        if (item->op != t->op)
            break; /* an item before this one would be overridden by it */
        item->data = item->data || data;
        set_inode(t, item, inode);
        return item;
    }
    struct store_touched *item = add(t);
    *item = (struct store_touched){.ino = ino, .data = data, .op = t->op};
    set_inode(t, item, inode);
    return item;
}

void touched_inode(struct touched *t, uint64_t ino, const struct inode *inode, bool data)
{
    touch(t, ino, inode, data);
}

void touched_emptied(struct touched *t, const struct inode *inode)
{
    touch(t, inode->attr.ino, inode, true)->emptied = inode->attr.version;
}

/* Whichever command the end rides on. */
void touched_mark_cleared(struct touched *t, const struct inode *inode)
{
    struct store_touched *item = add(t);
    *item = (struct store_touched){.ino = inode->attr.ino, .op = COMMAND_END_REWRITE};
    set_inode(t, item, inode);
}

void touched_rewrite_end(struct touched *t, const struct store_rewrite_end *end)
{
    if (t->end_count == t->end_capacity) {
        t->end_capacity = t->end_capacity ? 2 * t->end_capacity : FIRST_CAPACITY;
        t->ends = memory_realloc(t->ends, t->end_capacity * sizeof(*t->ends));
    }
    t->ends[t->end_count++] = *end;
}

void touched_new_inode(struct touched *t, const struct inode *inode)
{
    struct store_touched *item = add(t);
    *item = (struct store_touched){.ino = inode->attr.ino, .added = true, .op = t->op};
    set_inode(t, item, inode);
}

void touched_name(struct touched *t, uint64_t dir, const char *name, uint8_t name_bytes,
                  uint64_t ino, bool added)
{
    struct store_touched *item = add(t);
    item->ino = ino;
    item->data = false;
    item->dir = dir;
    item->added = added;
    item->name_bytes = name_bytes;
    item->op = t->op;
    memcpy(item->name, name, name_bytes);
    item->name[name_bytes] = '\0';
}

void touched_free(struct touched *t)
{
    touched_clear(t);
    memory_free(t->items);
    memory_free(t->ends);
    *t = (struct touched){0};
}
