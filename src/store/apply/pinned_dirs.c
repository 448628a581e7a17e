/* SPDX-License-Identifier: MIT */
#include "store/apply/pinned_dirs.h"

#include <sys/stat.h>

#include "base/memory.h"
#include "formats/level.h"
#include "store/tables/volumes.h"

struct pinned_dir {
    struct map_link link;
    uint64_t children; /* that are pinned; never 0 */
};

static void add_child(struct txn *t, uint64_t dir)
{
    struct map *above = &t->pinned->above;
    while (dir != STORE_ROOT_INO) {
        struct pinned_dir *d = map_entry(map_find(above, dir), struct pinned_dir, link);
        if (!d) {
            d = memory_zalloc(sizeof(*d));
            map_insert(above, dir, &d->link);
        }
        if (++d->children > 1 || !tree_get_parent(t, dir, &dir))
            return;
    }
}

static void remove_child(struct txn *t, uint64_t dir)
{
    struct map *above = &t->pinned->above;
    do {
        struct pinned_dir *d = map_entry(map_find(above, dir), struct pinned_dir, link);
        if (!d || --d->children > 0)
            return;
        map_remove(above, &d->link);
        memory_free(d);
    } while (tree_get_parent(t, dir, &dir));
}

/* After a failed query the transaction is rolled back, which drops the incomplete cache. */
static void fill(struct txn *t)
{
    map_init(&t->pinned->above);
    t->pinned->is_filled = true;
    volumes_save(t);
    uint64_t parent;
    for (struct store_volume volume = {}; volumes_read_next(t->sql, &volume);)
        if (volume.credentials > 0 && tree_get_parent(t, volume.root, &parent))
            add_child(t, parent);
}

bool pinned_dirs_contain(struct txn *t, const struct inode *inode)
{
    if (t->level < LEVEL_PINNED_VOLUMES || !S_ISDIR(inode->attr.mode))
        return false;
    const struct store_volume *volume = volumes_get(t, inode->attr.volume);
    if (volume) /* volumes do not nest */
        return volume->root == inode->attr.ino && volume->credentials > 0;
    if (!t->pinned->is_filled)
        fill(t);
    return map_find(&t->pinned->above, inode->attr.ino);
}

void pinned_dirs_note_credential(struct txn *t, uint32_t volume_id, bool is_added)
{
    const struct store_volume *volume = t->pinned->is_filled ? volumes_get(t, volume_id) : nullptr;
    uint64_t parent;
    if (!volume || volume->credentials != (is_added ? 1 : 0) ||
        !tree_get_parent(t, volume->root, &parent))
        return;
    if (is_added)
        add_child(t, parent);
    else
        remove_child(t, parent);
}

void pinned_dirs_note_move(struct txn *t, const struct inode *inode, uint64_t new_parent)
{
    if (!t->moves_volume || !t->pinned->is_filled || !pinned_dirs_contain(t, inode))
        return;
    add_child(t, new_parent);
    remove_child(t, inode->dotdot);
}

void pinned_dirs_drop(struct pinned_dirs *pinned)
{
    if (pinned->is_filled)
        map_free_all(&pinned->above, offsetof(struct pinned_dir, link));
    *pinned = (struct pinned_dirs){};
}
