/* SPDX-License-Identifier: MIT */
#include "store/predict/overlay.h"

#include <assert.h>
#include <sys/stat.h>

#include "store/store_state.h"

static thread_local bool is_hidden;

void overlay_hide(bool hides)
{
    is_hidden = hides;
}

bool overlay_is_shown(const struct store *s)
{
    return pending_has_any(&s->pending) && !is_hidden;
}

uint64_t overlay_number(struct store *s, uint64_t ino, struct store_attr *attr)
{
    if (!overlay_is_shown(s))
        return 0;
    pthread_mutex_lock(&s->pending.lock);
    const struct pending_inode *entry = pending_find_inode(&s->pending, ino);
    const uint64_t number = entry ? entry->number : 0;
    if (entry && attr)
        *attr = entry->state.attr;
    pthread_mutex_unlock(&s->pending.lock);
    return number;
}

/* 0 for a directory that has an entry. */
static int check_dir(const struct pending_inode *dir)
{
    if (!dir)
        return OVERLAY_UNKNOWN;
    if (dir->state.attr.nlink == 0)
        return -ESTALE;
    return S_ISDIR(dir->state.attr.mode) ? 0 : -ENOTDIR;
}

static int lookup(const struct pending *p, uint64_t dir_ino, struct name name,
                  struct store_attr *attr)
{
    const struct pending_inode *dir = pending_find_inode(p, dir_ino);
    const int status = check_dir(dir);
    if (status)
        return status;
    const struct pending_name *entry = pending_find_name(p, dir_ino, name);
    if (!entry)
        return pending_is_new(dir) ? -ENOENT : OVERLAY_UNKNOWN;
    if (!entry->ino)
        return -ENOENT;
    const struct pending_inode *inode = pending_find_inode(p, entry->ino);
    assert(inode);
    *attr = inode->state.attr;
    return 0;
}

int overlay_lookup(struct store *s, uint64_t dir, const char *name, size_t name_bytes,
                   struct store_attr *attr)
{
    pthread_mutex_lock(&s->pending.lock);
    const int status = lookup(&s->pending, dir, (struct name){name, (uint8_t)name_bytes}, attr);
    pthread_mutex_unlock(&s->pending.lock);
    return status;
}

int overlay_parent(struct store *s, uint64_t dir_ino, uint64_t *parent)
{
    if (!overlay_is_shown(s))
        return OVERLAY_UNKNOWN;
    pthread_mutex_lock(&s->pending.lock);
    const struct pending_inode *dir = pending_find_inode(&s->pending, dir_ino);
    int status = check_dir(dir);
    if (status == 0 && dir->state.dotdot)
        *parent = dir->state.dotdot;
    else if (status == 0)
        status = OVERLAY_UNKNOWN;
    pthread_mutex_unlock(&s->pending.lock);
    return status;
}
