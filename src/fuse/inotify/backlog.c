/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/backlog.h"

#include <string.h>

#include "base/debug_assert.h"
#include "base/memory.h"

enum { FIRST_CAPACITY = 16, LOOK_AHEAD = 64 };

static struct store_change *at(const struct backlog *b, uint32_t place)
{
    return &b->changes[place & (b->capacity - 1)];
}

static uint32_t *latest(const struct backlog *b, const struct store_change *change)
{
    uint64_t key = change->ino + (change->kind == STORE_CHANGE_ATTRIB ? b->capacity / 2 : 0);
    return &b->latest[key & (b->capacity - 1)];
}

static bool is_same_name(const struct store_name *a, const struct store_name *b)
{
    return a->dir == b->dir && strcmp(a->text, b->text) == 0;
}

static bool is_same_subject(const struct store_change *a, const struct store_change *b)
{
    return store_change_is_of_inode(a) && a->ino == b->ino &&
           (a->kind == STORE_CHANGE_ATTRIB) == (b->kind == STORE_CHANGE_ATTRIB) &&
           is_same_name(&a->name, &b->name);
}

/* A write and the end of a rewrite, in either order, have the events of a complete write. */
static bool merge(struct backlog *b, const struct store_change *change)
{
    if (b->count == 0 || !store_change_is_of_inode(change))
        return false;
    uint32_t place = *latest(b, change);
    struct store_change *queued = at(b, place);
    if (place - b->first >= b->count || !is_same_subject(queued, change))
        return false;
    if (queued->kind != change->kind)
        queued->kind = STORE_CHANGE_WRITE;
    queued->partial = queued->partial && change->partial;
    return true;
}

static void put(struct backlog *b, const struct store_change *change)
{
    debug_assert(b->count < b->capacity && b->capacity <= BACKLOG_MAX);
    uint32_t place = b->first + b->count++;
    *at(b, place) = *change;
    if (store_change_is_of_inode(change))
        *latest(b, change) = place;
}

static void grow(struct backlog *b)
{
    uint32_t capacity = b->capacity ? 2 * b->capacity : FIRST_CAPACITY;
    struct backlog larger = {.changes = memory_alloc(capacity * sizeof(*larger.changes)),
                             .latest = memory_zalloc(capacity * sizeof(*larger.latest)),
                             .capacity = capacity};
    for (uint32_t i = 0; i < b->count; i++)
        put(&larger, at(b, b->first + i));
    backlog_free(b);
    *b = larger;
}

bool backlog_add(struct backlog *b, const struct store_change *change, struct store_change *dropped)
{
    if (merge(b, change))
        return false;
    bool drops = b->count == BACKLOG_MAX && backlog_take(b, dropped);
    if (b->count == b->capacity)
        grow(b);
    put(b, change);
    return drops;
}

bool backlog_take(struct backlog *b, struct store_change *change)
{
    if (b->count == 0)
        return false;
    *change = *at(b, b->first);
    b->first++;
    if (--b->count == 0)
        backlog_free(b);
    return true;
}

bool backlog_links(const struct backlog *b, const struct store_name *name)
{
    for (uint32_t i = 0; i < b->count && i < LOOK_AHEAD; i++) {
        const struct store_change *change = at(b, b->first + i);
        bool links = change->kind == STORE_CHANGE_LINK || change->kind == STORE_CHANGE_MOVE;
        if (links && is_same_name(&change->name, name))
            return true;
    }
    return false;
}

void backlog_free(struct backlog *b)
{
    memory_free(b->changes);
    memory_free(b->latest);
    *b = (struct backlog){0};
}
