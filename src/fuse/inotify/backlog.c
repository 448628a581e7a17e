/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/backlog.h"

#include <string.h>

#include "base/memory.h"

enum { FIRST_CAPACITY = 16 };

static struct foreign *at(const struct backlog *b, uint32_t place)
{
    return &b->changes[place & (b->capacity - 1)];
}

static uint32_t *latest(const struct backlog *b, const struct foreign *change)
{
    uint64_t key = change->ino + (change->kind == FOREIGN_TOUCHED ? b->capacity / 2 : 0);
    return &b->latest[key & (b->capacity - 1)];
}

static bool waits_already(const struct backlog *b, const struct foreign *change)
{
    if (b->count == 0 || !foreign_is_of_inode(change))
        return false;
    uint32_t place = *latest(b, change);
    const struct foreign *waiting = at(b, place);
    return place - b->first < b->count && waiting->ino == change->ino &&
           waiting->kind == change->kind && waiting->at.dir == change->at.dir &&
           strcmp(waiting->at.name, change->at.name) == 0;
}

static void put(struct backlog *b, const struct foreign *change)
{
    uint32_t place = b->first + b->count++;
    *at(b, place) = *change;
    if (foreign_is_of_inode(change))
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

bool backlog_add(struct backlog *b, const struct foreign *change, struct foreign *dropped)
{
    if (waits_already(b, change))
        return false;
    bool drops = b->count == BACKLOG_MAX && backlog_take(b, dropped);
    if (b->count == b->capacity)
        grow(b);
    put(b, change);
    return drops;
}

bool backlog_take(struct backlog *b, struct foreign *change)
{
    if (b->count == 0)
        return false;
    *change = *at(b, b->first);
    b->first++;
    if (--b->count == 0)
        backlog_free(b);
    return true;
}

void backlog_free(struct backlog *b)
{
    memory_free(b->changes);
    memory_free(b->latest);
    *b = (struct backlog){0};
}
