/* SPDX-License-Identifier: MIT */
#include "store/apply/pinned_dirs.h"

#include <sys/stat.h>

#include "base/memory.h"
#include "formats/level.h"
#include "store/tables/volumes.h"

static void add_ancestors(struct txn *t, uint64_t dir)
{
    struct map *above = &t->pinned->above;
    while (tree_get_parent(t, dir, &dir) && dir != STORE_ROOT_INO && !map_find(above, dir))
        map_insert(above, dir, memory_alloc(sizeof(struct map_link)));
}

/* After a failed query the transaction is rolled back, which drops the incomplete cache. */
static void fill(struct txn *t)
{
    map_init(&t->pinned->above);
    t->pinned->is_filled = true;
    volumes_save(t);
    for (struct store_volume volume = {}; volumes_read_next(t->sql, &volume);)
        if (volume.credentials > 0)
            add_ancestors(t, volume.root);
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

void pinned_dirs_drop(struct pinned_dirs *pinned)
{
    if (pinned->is_filled)
        map_free_all(&pinned->above, 0);
    *pinned = (struct pinned_dirs){};
}
