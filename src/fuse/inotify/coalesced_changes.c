/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/coalesced_changes.h"

#include "base/memory.h"

struct entry {
    struct map_link link;
    enum store_change_kind kind;
};

static int strength(enum store_change_kind kind)
{
    return kind == STORE_CHANGE_ATTRIB  ? 0
           : kind == STORE_CHANGE_WRITE ? 1
           : kind == STORE_CHANGE_LINK  ? 2
                                        : 3;
}

static struct entry *find(const struct coalesced *set, uint64_t ino)
{
    return map_entry(map_find(&set->inodes, ino), struct entry, link);
}

void coalesced_changes_add(struct coalesced *set, uint64_t ino, enum store_change_kind kind)
{
    struct entry *entry = find(set, ino);
    if (!entry) {
        entry = memory_alloc(sizeof(*entry));
        entry->kind = kind;
        map_insert(&set->inodes, ino, &entry->link);
    } else if (strength(kind) > strength(entry->kind)) {
        entry->kind = kind;
    }
}

void coalesced_changes_remove(struct coalesced *set, uint64_t ino)
{
    struct entry *entry = find(set, ino);
    if (entry)
        map_remove(&set->inodes, &entry->link);
    memory_free(entry);
}

bool coalesced_changes_has(const struct coalesced *set, uint64_t ino)
{
    return find(set, ino);
}

bool coalesced_changes_take(struct coalesced *set, struct store_change *change)
{
    const struct entry *entry = map_entry(map_any(&set->inodes), struct entry, link);
    if (!entry)
        return false;
    *change = (struct store_change){.kind = entry->kind, .ino = entry->link.key};
    coalesced_changes_remove(set, change->ino);
    return true;
}

void coalesced_changes_init(struct coalesced *set)
{
    map_init(&set->inodes);
}

void coalesced_changes_free(struct coalesced *set)
{
    map_free_all(&set->inodes, offsetof(struct entry, link));
}
