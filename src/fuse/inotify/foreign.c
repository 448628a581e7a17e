/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/foreign.h"

#include <string.h>
#include <sys/stat.h>

static void set_place(struct foreign_place *place, const struct store_touched *item)
{
    place->dir = item->dir;
    memcpy(place->name, item->name, item->name_bytes);
    place->name[item->name_bytes] = '\0';
}

static bool is_at(const struct foreign_place *place, const struct store_touched *item)
{
    return place->dir == item->dir && strcmp(place->name, item->name) == 0;
}

/* Of what has got a name by items[at]: RENAME touches that inode, too, a few items away. */
static bool is_directory(const struct store_touched *items, uint32_t count, uint32_t at)
{
    enum { NEAR = 8 };
    for (uint32_t i = at > NEAR ? at - NEAR : 0; i < count && i < at + NEAR; i++)
        if (items[i].name_bytes == 0 && items[i].attr.ino == items[at].ino)
            return S_ISDIR(items[i].attr.mode);
    return false;
}

/*
 * RENAME touches the names that go, and then those that come: one, or two that are exchanged. An
 * inode that is replaced may stand in between.
 */
static struct foreign moved(const struct store_touched *items, uint32_t count, uint32_t *next)
{
    const struct store_touched *came = &items[*next - 1];
    struct foreign f = {.ino = came->ino, .directory = is_directory(items, count, *next - 1)};
    set_place(&f.to, came);
    for (const struct store_touched *item = came; item-- > items && !item->added;) {
        if (item->name_bytes == 0 || item->op != came->op)
            continue;
        if (item->ino == came->ino && f.kind == FOREIGN_NONE) {
            f.kind = FOREIGN_MOVED;
            set_place(&f.at, item);
        } else if (is_at(&f.to, item)) {
            f.replaced = item->ino;
        }
    }
    bool exchanged = *next < count && items[*next].name_bytes && items[*next].added &&
                     items[*next].op == came->op && items[*next].ino == f.replaced;
    if (exchanged && f.kind == FOREIGN_MOVED) {
        f.kind = FOREIGN_SWAPPED;
        ++*next;
    }
    return f;
}

struct foreign foreign_name(const struct store_touched *item)
{
    struct foreign f = {.kind = item->added ? FOREIGN_MADE : FOREIGN_REMOVED,
                        .directory = item->op == COMMAND_MKDIR || item->op == COMMAND_RMDIR,
                        .own = item->op == 0,
                        .ino = item->ino};
    set_place(&f.at, item);
    return f;
}

/* What else a change of names touches goes without saying: the directories' times and such. */
static enum foreign_kind kind_of_inode(const struct store_touched *item)
{
    switch (item->op) {
    case COMMAND_CREATE: /* on a file that was there */
        return item->data && !item->added ? FOREIGN_WRITTEN : FOREIGN_NONE;
    case COMMAND_WRITE:
    case COMMAND_FALLOCATE:
    case COMMAND_SETATTR:
        return item->data ? FOREIGN_WRITTEN : FOREIGN_TOUCHED;
    case COMMAND_SETXATTR:
    case COMMAND_REMOVEXATTR:
        return FOREIGN_TOUCHED;
    default:
        return FOREIGN_NONE;
    }
}

struct foreign foreign_change(const struct store_touched *items, uint32_t count, uint32_t *next)
{
    const struct store_touched *item = &items[(*next)++];
    if (item->op == 0)
        return (struct foreign){0};
    if (item->name_bytes && item->op == COMMAND_RENAME)
        return item->added ? moved(items, count, next) : (struct foreign){0};
    if (item->name_bytes)
        return foreign_name(item);
    if (item->attr.ino == 0)
        return (struct foreign){0};
    return (struct foreign){.kind = kind_of_inode(item), .ino = item->ino};
}
