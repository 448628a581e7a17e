/* SPDX-License-Identifier: MIT */
#include "fuse/cache/kernel_cache.h"

#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"

struct known_name {
    struct known_name *next;
    uint64_t dir;
    char text[];
};

struct known_inode {
    struct map_link link; /* by number */
    uint64_t lookups;     /* to be forgotten */
    struct known_name *names;
    struct kernel_access access;
};

static struct known_inode *find(const struct kernel_cache *cache, uint64_t ino)
{
    return map_entry(map_find(&cache->inodes, ino), struct known_inode, link);
}

/* ---- Names ---- */

/* Where the name is linked, or would be. */
static struct known_name **find_name(struct known_inode *inode, uint64_t dir, const char *text)
{
    struct known_name **at = &inode->names;
    while (*at && ((*at)->dir != dir || strcmp((*at)->text, text) != 0))
        at = &(*at)->next;
    return at;
}

static void add_name(struct known_inode *inode, uint64_t dir, const char *text)
{
    struct known_name **at = find_name(inode, dir, text);
    size_t bytes = strlen(text) + 1;
    if (*at)
        return;
    *at = memory_zalloc(sizeof(**at) + bytes);
    (*at)->dir = dir;
    memcpy((*at)->text, text, bytes);
}

static void remove_name(struct known_name **at)
{
    struct known_name *name = *at;
    if (!name)
        return;
    *at = name->next;
    memory_free(name);
}

void kernel_cache_add(struct kernel_cache *cache, uint64_t ino, uint64_t dir, const char *name)
{
    struct known_inode *inode = find(cache, ino);
    if (!inode) {
        inode = memory_zalloc(sizeof(*inode));
        map_insert(&cache->inodes, ino, &inode->link);
    }
    inode->lookups++;
    add_name(inode, dir, name);
}

void kernel_cache_forget(struct kernel_cache *cache, uint64_t ino, uint64_t lookups)
{
    struct known_inode *inode = find(cache, ino);
    if (!inode)
        return;
    if (inode->lookups > lookups) {
        inode->lookups -= lookups;
        return;
    }
    map_remove(&cache->inodes, &inode->link);
    while (inode->names)
        remove_name(&inode->names);
    memory_free(inode);
}

void kernel_cache_follow(struct kernel_cache *cache, const struct store_touched *change)
{
    struct known_inode *inode = change->name_bytes ? find(cache, change->ino) : NULL;
    if (inode && change->added)
        add_name(inode, change->dir, change->name);
    else if (inode)
        remove_name(find_name(inode, change->dir, change->name));
}

/* ---- Permissions ---- */

static struct kernel_access access_of(const struct store_attr *attr)
{
    return (struct kernel_access){
        .mode = attr->mode, .uid = attr->uid, .gid = attr->gid, .has_xattrs = attr->has_xattrs};
}

static struct kernel_access *find_access(struct kernel_cache *cache, uint64_t ino)
{
    struct known_inode *inode = find(cache, ino);
    return ino == STORE_ROOT_INO ? &cache->root : inode ? &inode->access : NULL;
}

void kernel_cache_set_access(struct kernel_cache *cache, uint64_t ino,
                             const struct store_attr *attr)
{
    struct kernel_access *access = find_access(cache, ino);
    if (access)
        *access = access_of(attr);
}

bool kernel_cache_is_outdated(struct kernel_cache *cache, const struct store_touched *change)
{
    struct kernel_access *known = find_access(cache, change->ino);
    if (!known || !known->mode)
        return false;
    if (change->name_bytes)
        return change->added && S_ISDIR(known->mode);
    struct kernel_access now = access_of(&change->attr);
    bool list = change->attr.has_xattrs && !change->data; /* it may be what has changed */
    if (change->attr.ino == 0 || (!list && memcmp(&now, known, sizeof(now)) == 0))
        return false;
    known->mode = 0;
    return true;
}

/* ---- All of it ---- */

static void list_inode(const struct known_inode *inode,
                       void (*each)(void *ctx, const struct store_touched *item), void *ctx)
{
    for (const struct known_name *name = inode->names; name; name = name->next) {
        struct store_touched item = {.dir = name->dir, .name_bytes = (uint8_t)strlen(name->text)};
        memcpy(item.name, name->text, item.name_bytes);
        each(ctx, &item);
    }
    each(ctx, &(struct store_touched){.ino = inode->link.key, .data = true});
}

void kernel_cache_list(const struct kernel_cache *cache,
                       void (*each)(void *ctx, const struct store_touched *item), void *ctx)
{
    map_for_each (link, &cache->inodes)
        list_inode(map_entry(link, struct known_inode, link), each, ctx);
}

void kernel_cache_init(struct kernel_cache *cache)
{
    map_init(&cache->inodes);
}

void kernel_cache_close(struct kernel_cache *cache)
{
    struct map_link *link;
    while ((link = map_any(&cache->inodes)))
        kernel_cache_forget(cache, link->key, UINT64_MAX);
    map_close(&cache->inodes);
}
