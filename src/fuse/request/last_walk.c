/* SPDX-License-Identifier: MIT */
#include "fuse/request/last_walk.h"

#include <limits.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"

struct spilled {
    struct map_link link;
    struct list_link by_age;
    uint64_t value;
    uint64_t since_us;
};

static struct spilled *find_spilled(const struct walk *walk, uint64_t walker)
{
    return walk->spilled.count ? map_entry(map_find(&walk->spilled, walker), struct spilled, link)
                               : NULL;
}

/* Returns its value; 0 for NULL. */
static uint64_t remove_spilled(struct walk *walk, struct spilled *spilled)
{
    if (!spilled)
        return 0;
    const uint64_t value = spilled->value;
    map_remove(&walk->spilled, &spilled->link);
    list_remove(&spilled->by_age);
    memory_free(spilled);
    return value;
}

static void spill(struct walk *walk, struct walk_record record)
{
    const uint64_t now_us = clock_mono_us();
    if (!walk->spilled.buckets) {
        map_init(&walk->spilled);
        list_init(&walk->by_age);
    }
    list_for_each (link, &walk->by_age) {
        struct spilled *oldest = list_entry(link, struct spilled, by_age);
        if (now_us < oldest->since_us + WALK_SPILLED_US)
            break;
        remove_spilled(walk, oldest);
    }
    struct spilled *spilled = memory_alloc(sizeof(*spilled));
    *spilled = (struct spilled){.value = record.value, .since_us = now_us};
    map_insert(&walk->spilled, record.walker, &spilled->link);
    list_push_back(&walk->by_age, &spilled->by_age);
}

void last_walk_clear(struct walk *walk)
{
    if (walk->spilled.buckets)
        map_free_all(&walk->spilled, offsetof(struct spilled, link));
    memset(walk, 0, sizeof(*walk));
}

void last_walk_note(struct walk *walk, uint64_t walker, uint64_t value)
{
    struct walk_record *set = walk->sets[walker % WALK_SETS];
    if (walker == 0)
        return;
    (void)last_walk_take(walk, walker);
    struct walk_record moved = {walker, value};
    for (unsigned i = 0; i < WALK_WAYS && moved.walker; i++) {
        const struct walk_record older = set[i];
        set[i] = moved;
        moved = older;
    }
    if (moved.walker && moved.walker <= INT_MAX)
        spill(walk, moved);
}

uint64_t last_walk_peek(const struct walk *walk, uint64_t walker)
{
    const struct walk_record *set = walk->sets[walker % WALK_SETS];
    for (unsigned i = 0; i < WALK_WAYS && set[i].walker; i++)
        if (set[i].walker == walker)
            return set[i].value;
    const struct spilled *spilled = find_spilled(walk, walker);
    return spilled ? spilled->value : 0;
}

uint64_t last_walk_take(struct walk *walk, uint64_t walker)
{
    struct walk_record *set = walk->sets[walker % WALK_SETS];
    for (unsigned i = 0; i < WALK_WAYS && set[i].walker; i++) {
        if (set[i].walker != walker)
            continue;
        uint64_t value = set[i].value;
        for (; i + 1 < WALK_WAYS && set[i + 1].walker; i++)
            set[i] = set[i + 1];
        set[i] = (struct walk_record){0};
        return value;
    }
    return remove_spilled(walk, find_spilled(walk, walker));
}
