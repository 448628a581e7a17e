/* SPDX-License-Identifier: MIT */
#include "fuse/cache/kernel_cache_record.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/memory.h"
#include "formats/deadlines.h"
#include "fuse/keeper/ledger.h"
#include "fuse/nodeid.h"
#include "store/locks/berkeley_names.h"

#define SEVERAL_DIRS UINT64_MAX

struct known_name {
    struct map_link link;
    struct known_inode *inode;
    struct list_link of_inode;
    uint64_t dir;
    struct ledger_name *entry;
    struct kernel_name_state state;
    bool is_rebound; /* it has taken the place of another inode's */
    char text[];
};

struct known_inode {
    struct map_link link; /* by nodeid */
    struct list_link by_use;
    uint64_t lookups : 60; /* to be forgotten */
    bool is_dir : 1;
    bool is_paged : 1;
    bool had_berkeley_name : 1;
    bool has_only_suspects : 1;
    struct list names; /* the last one given is first, and the last suspect is last */
    uint64_t dir;      /* in which it has had its names; 0: none */
    struct kernel_move *move;
    struct ledger_inode *entry;
    struct kernel_access access;
    struct kernel_permissions permissions;
    struct kernel_volume volume;
};

static struct known_inode *find(const struct kernel_cache *cache, uint64_t ino)
{
    return map_entry(map_find(&cache->inodes, ino), struct known_inode, link);
}

/* Without attributes, what is no directory is most likely a regular file. */
uint32_t kernel_cache_type(const struct kernel_cache *cache, uint64_t nodeid)
{
    const struct known_inode *inode = find(cache, nodeid);
    if (inode->access.mode & S_IFMT)
        return inode->access.mode & S_IFMT;
    return inode->is_dir ? S_IFDIR : S_IFREG;
}

/* ---- The ledger ---- */

static void record_inode(struct kernel_cache *cache, struct known_inode *inode)
{
    if (cache->ledger && !inode->entry && (inode->entry = ledger_add(cache->ledger, LEDGER_INODES)))
        inode->entry->changed_index = 0;
    if (!cache->ledger || !inode->entry)
        return;
    inode->entry->lookups = inode->lookups;
    inode->entry->kind = (uint64_t)inode->volume.id << 1 | inode->is_dir;
    ledger_publish(&inode->entry->nodeid, inode->link.key);
}

void kernel_cache_record_index(struct kernel_cache *cache, uint64_t ino, uint64_t index,
                               bool replaces)
{
    const struct known_inode *inode = cache->ledger ? find(cache, ino) : NULL;
    struct ledger_inode *entry = inode ? inode->entry : NULL;
    if (entry && (entry->changed_index == 0 || (replaces && index > entry->changed_index)))
        entry->changed_index = index;
}

static enum ledger_table table_of(const struct known_name *name)
{
    return strlen(name->text) < LEDGER_SHORT_NAME_BYTES ? LEDGER_SHORT_NAMES : LEDGER_LONG_NAMES;
}

static void record_name(struct kernel_cache *cache, struct known_name *name)
{
    name->entry = cache->ledger ? ledger_add(cache->ledger, table_of(name)) : NULL;
    if (!name->entry)
        return;
    name->entry->dir = name->dir;
    memcpy(name->entry->text, name->text, strlen(name->text) + 1);
    ledger_publish(&name->entry->nodeid, name->inode->link.key);
}

/* ---- Names ---- */

/* XXH3 only adds a seed to a short text, so neighbouring directories would share hashes. */
uint64_t kernel_name_hash(struct kernel_name name)
{
    return XXH3_64bits_withSeed(name.text, strlen(name.text),
                                XXH3_64bits(&name.dir, sizeof(name.dir)));
}

bool kernel_name_equals(struct kernel_name a, struct kernel_name b)
{
    return a.dir == b.dir && strcmp(a.text, b.text) == 0;
}

static struct known_name *find_name(const struct kernel_cache *cache, struct kernel_name name)
{
    for (struct map_link *l = map_find(&cache->names, kernel_name_hash(name)); l; l = map_next(l)) {
        struct known_name *known = map_entry(l, struct known_name, link);
        if (kernel_name_equals((struct kernel_name){known->dir, known->text}, name))
            return known;
    }
    return NULL;
}

static struct known_name *name_of(const struct list_link *link)
{
    return list_entry(link, struct known_name, of_inode);
}

/* Returns the inode that it stood for; NULL for NULL. */
static struct known_inode *remove_name(struct kernel_cache *cache, struct known_name *name)
{
    if (!name)
        return NULL;
    struct known_inode *inode = name->inode;
    map_remove(&cache->names, &name->link);
    list_remove(&name->of_inode);
    if (name->entry)
        ledger_remove(cache->ledger, table_of(name), name->entry);
    memory_free(name);
    return inode;
}

static void remove_names(struct kernel_cache *cache, struct known_inode *inode)
{
    list_for_each (link, &inode->names)
        remove_name(cache, name_of(link));
}

/* It ends in a cycle of outdated names too. */
static void note_link_in(struct kernel_cache *cache, uint64_t dir)
{
    for (struct known_inode *d = find(cache, dir); d && !d->volume.has_link;
         d = find(cache, d->dir))
        d->volume.has_link = true;
}

static bool is_suspect(const struct known_name *name)
{
    const struct kernel_name_state *state = &name->state;
    return state->is_changing || (state->doubted_us && clock_mono_us() < state->doubted_us);
}

static struct known_name *bind_name(struct kernel_cache *cache, struct known_inode *inode,
                                    struct kernel_name name)
{
    struct known_name *known = find_name(cache, name);
    size_t bytes = strlen(name.text) + 1;
    if (known && known->inode == inode) {
        if (!is_suspect(known)) {
            list_remove(&known->of_inode);
            list_push_front(&inode->names, &known->of_inode);
        }
        return known;
    }
    bool is_rebound = remove_name(cache, known) != NULL;
    if (inode->is_dir) /* the kernel moves a directory's only name */
        remove_names(cache, inode);
    inode->dir = inode->is_dir || !inode->dir || inode->dir == name.dir ? name.dir : SEVERAL_DIRS;
    known = memory_zalloc(sizeof(*known) + bytes);
    known->inode = inode;
    known->dir = name.dir;
    known->is_rebound = is_rebound;
    memcpy(known->text, name.text, bytes);
    map_insert(&cache->names, kernel_name_hash(name), &known->link);
    list_push_front(&inode->names, &known->of_inode);
    inode->had_berkeley_name |= berkeley_names_contain_string(name.text);
    record_name(cache, known);
    if (inode->volume.has_link)
        note_link_in(cache, name.dir);
    return known;
}

uint64_t kernel_cache_inode_of(const struct kernel_cache *cache, struct kernel_name name)
{
    const struct known_name *known = find_name(cache, name);
    return known ? known->inode->link.key : 0;
}

struct kernel_name_state *kernel_cache_name_state(struct kernel_cache *cache,
                                                  struct kernel_name name)
{
    struct known_name *known = find_name(cache, name);
    return known ? &known->state : NULL;
}

struct kernel_name_state *kernel_cache_suspect(struct kernel_cache *cache, struct kernel_name name)
{
    struct known_name *known = find_name(cache, name);
    if (!known)
        return nullptr;
    list_remove(&known->of_inode);
    list_push_back(&known->inode->names, &known->of_inode);
    return &known->state;
}

void kernel_cache_suspect_inode(struct kernel_cache *cache, uint64_t nodeid)
{
    struct known_inode *inode = find(cache, nodeid);
    if (inode)
        inode->has_only_suspects = true;
}

void kernel_cache_suspect_all(struct kernel_cache *cache)
{
    map_for_each (link, &cache->inodes)
        map_entry(link, struct known_inode, link)->has_only_suspects = true;
}

void kernel_cache_each_name(struct kernel_cache *cache, uint64_t nodeid, kernel_cache_name_fn *each,
                            void *ctx)
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode)
        return;
    const struct list_link *visited = &inode->names.head;
    for (int i = 0; i < KERNEL_RECENT_NAMES && list_next(&inode->names, visited); i++) {
        visited = visited->next;
        struct known_name *name = name_of(visited);
        each(ctx, (struct kernel_name){name->dir, name->text}, &name->state);
    }
    const struct list_link *link = inode->names.head.prev;
    for (int others = 0; link != visited && others < KERNEL_RECENT_NAMES; link = link->prev) {
        struct known_name *name = name_of(link);
        each(ctx, (struct kernel_name){name->dir, name->text}, &name->state);
        others += !inode->has_only_suspects && !is_suspect(name);
    }
}

bool kernel_cache_has_name(const struct kernel_cache *cache, struct kernel_name name,
                           uint64_t nodeid)
{
    const struct known_name *known = find_name(cache, name);
    return known && known->inode->link.key == nodeid;
}

bool kernel_cache_is_sure_of(const struct kernel_cache *cache, struct kernel_name name,
                             uint64_t nodeid)
{
    return kernel_cache_has_name(cache, name, nodeid) && !find_name(cache, name)->is_rebound;
}

void kernel_cache_unlink(struct kernel_cache *cache, struct kernel_name name)
{
    remove_name(cache, find_name(cache, name));
}

static uint64_t expiry_of(const struct known_name *name)
{
    return name ? name->state.expires_us : 0;
}

/* An entry takes its timeout along. */
void kernel_cache_rename(struct kernel_cache *cache, struct kernel_name from, struct kernel_name to,
                         bool exchange)
{
    const uint64_t moved_us = expiry_of(find_name(cache, from));
    const uint64_t replaced_us = expiry_of(find_name(cache, to));
    struct known_inode *moved = remove_name(cache, find_name(cache, from));
    struct known_inode *replaced = remove_name(cache, find_name(cache, to));
    if (moved)
        bind_name(cache, moved, to)->state.expires_us = moved_us;
    if (replaced && exchange)
        bind_name(cache, replaced, from)->state.expires_us = replaced_us;
}

uint64_t kernel_cache_take_name(struct kernel_cache *cache, uint64_t nodeid,
                                char text[NAME_MAX + 1])
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode || inode->is_dir || list_is_empty(&inode->names))
        return 0;
    struct known_name *name = name_of(list_last(&inode->names));
    const uint64_t dir = name->dir;
    snprintf(text, NAME_MAX + 1, "%s", name->text);
    remove_name(cache, name);
    return dir;
}

bool kernel_cache_any_name(const struct kernel_cache *cache, uint64_t nodeid,
                           bool (*matches)(const char *name))
{
    struct known_inode *inode = find(cache, nodeid);
    if (inode)
        list_for_each (link, &inode->names)
            if (matches(name_of(link)->text))
                return true;
    return false;
}

bool kernel_cache_has_berkeley_name(const struct kernel_cache *cache, uint64_t nodeid)
{
    const struct known_inode *inode = find(cache, nodeid);
    return inode && inode->had_berkeley_name &&
           kernel_cache_any_name(cache, nodeid, berkeley_names_contain_string);
}

/* ---- Inodes ---- */

void kernel_cache_add(struct kernel_cache *cache, uint64_t nodeid, bool is_dir,
                      struct kernel_name name)
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode) {
        inode = memory_zalloc(sizeof(*inode));
        inode->is_dir = is_dir;
        list_init(&inode->names);
        map_insert(&cache->inodes, nodeid, &inode->link);
    } else {
        list_remove(&inode->by_use);
    }
    list_push_back(&cache->by_use, &inode->by_use);
    inode->lookups++;
    record_inode(cache, inode);
    if (name.text)
        bind_name(cache, inode, name);
}

void kernel_cache_forget(struct kernel_cache *cache, uint64_t nodeid, uint64_t lookups)
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode)
        return;
    if (inode->lookups > lookups) {
        inode->lookups -= lookups;
        record_inode(cache, inode);
        return;
    }
    map_remove(&cache->inodes, &inode->link);
    list_remove(&inode->by_use);
    remove_names(cache, inode);
    ledger_remove(cache->ledger, LEDGER_INODES, inode->entry);
    memory_free(inode->move);
    memory_free(inode);
}

bool kernel_cache_may_have_pages(const struct kernel_cache *cache, uint64_t nodeid)
{
    const struct known_inode *inode = find(cache, nodeid);
    return !inode || inode->is_paged;
}

void kernel_cache_set_paged(struct kernel_cache *cache, uint64_t nodeid, bool is_paged)
{
    struct known_inode *inode = find(cache, nodeid);
    if (inode)
        inode->is_paged = is_paged;
}

bool kernel_cache_has(const struct kernel_cache *cache, uint64_t nodeid)
{
    return find(cache, nodeid);
}

struct kernel_move **kernel_cache_move(struct kernel_cache *cache, uint64_t nodeid)
{
    struct known_inode *inode = find(cache, nodeid);
    return inode ? &inode->move : NULL;
}

uint64_t kernel_cache_rotate(struct kernel_cache *cache)
{
    struct list_link *oldest = list_pop_front(&cache->by_use);
    list_push_back(&cache->by_use, oldest);
    return list_entry(oldest, struct known_inode, by_use)->link.key;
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

struct kernel_permissions *kernel_cache_permissions(struct kernel_cache *cache, uint64_t nodeid)
{
    if (nodeid == STORE_ROOT_INO)
        return &cache->root_permissions;
    struct known_inode *inode = find(cache, nodeid);
    return inode ? &inode->permissions : NULL;
}

void kernel_cache_set_access(struct kernel_cache *cache, uint64_t ino,
                             const struct store_attr *attr)
{
    struct kernel_access *access = find_access(cache, ino);
    if (access)
        *access = access_of(attr);
}

bool kernel_cache_is_outdated(struct kernel_cache *cache, const struct store_change *change)
{
    struct kernel_access *known = find_access(cache, change->ino);
    if (!known || !known->mode || change->kind == STORE_CHANGE_REWRITE_END)
        return false;
    struct kernel_access now = access_of(&change->attr);
    /* Whether the ACL may have changed. A directory's new times, say, revoke nothing. */
    bool list = change->attr.has_xattrs && change->kind == STORE_CHANGE_ATTRIB;
    if (change->attr.ino == 0 || (!list && memcmp(&now, known, sizeof(now)) == 0))
        return false;
    known->mode = 0;
    return true;
}

bool kernel_cache_has_dir_access(struct kernel_cache *cache, uint64_t ino)
{
    const struct kernel_access *known = find_access(cache, ino);
    return known && S_ISDIR(known->mode);
}

/* Outdated names can form a cycle. */
bool kernel_cache_is_revoked_above(const struct kernel_cache *cache, uint64_t nodeid,
                                   uint64_t index)
{
    const struct known_inode *inode = find(cache, nodeid);
    for (int depth = 0; inode && depth < PATH_MAX / 2; depth++) {
        if (inode->dir == STORE_ROOT_INO)
            return cache->root_permissions.revoked_index > index;
        inode = find(cache, inode->dir);
        if (inode && inode->permissions.revoked_index > index)
            break;
    }
    return true;
}

/* ---- Cached volumes ---- */

struct kernel_volume *kernel_cache_volume(struct kernel_cache *cache, uint64_t nodeid)
{
    struct known_inode *inode = find(cache, nodeid);
    return inode ? &inode->volume : NULL;
}

void kernel_cache_set_volume(struct kernel_cache *cache, uint64_t nodeid,
                             struct kernel_volume volume)
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode)
        return;
    if (volume.is_cached) {
        inode->volume.id = volume.id;
        cache->had_volumes = true;
        record_inode(cache, inode);
    } else if (inode->volume.is_cached) {
        cache->uncached_us = clock_mono_us();
    }
    inode->volume.version = volume.version;
    inode->volume.is_cached = volume.is_cached;
}

struct kernel_paths *kernel_cache_paths(struct kernel_cache *cache, uint64_t nodeid)
{
    const struct kernel_volume *v = cache->had_volumes ? kernel_cache_volume(cache, nodeid) : NULL;
    const bool counts =
        v && v->id && (v->is_cached || clock_mono_us() < cache->uncached_us + UNCACHED_VOLUME_US);
    return counts ? &cache->paths[v->id % KERNEL_PATHS_SLOTS] : NULL;
}

void kernel_cache_note_link(struct kernel_cache *cache, uint64_t nodeid)
{
    struct known_inode *inode = find(cache, nodeid);
    if (!inode || inode->volume.has_link)
        return;
    inode->volume.has_link = true;
    list_for_each (link, &inode->names)
        note_link_in(cache, name_of(link)->dir);
}

/* So may one with names in several directories, or beneath a cycle of outdated names. */
bool kernel_cache_is_outdated_above(const struct kernel_cache *cache, uint64_t nodeid,
                                    uint64_t time_us)
{
    const struct known_inode *inode = find(cache, nodeid);
    for (int depth = 0; inode && depth < PATH_MAX / 2; depth++) {
        if (inode->dir == STORE_ROOT_INO)
            return false;
        inode = find(cache, inode->dir);
        if (inode && inode->volume.outdated_us > time_us)
            break;
    }
    return true;
}

/* ---- All of it ---- */

static void list_inode(const struct known_inode *inode, kernel_cache_each_fn *each, void *ctx)
{
    list_for_each (name, &inode->names)
        each(ctx, 0, (struct kernel_name){name_of(name)->dir, name_of(name)->text});
    each(ctx, inode->link.key, (struct kernel_name){0});
}

void kernel_cache_list(const struct kernel_cache *cache, kernel_cache_each_fn *each, void *ctx)
{
    map_for_each (link, &cache->inodes)
        if (!nodeid_is_local(link->key))
            list_inode(map_entry(link, struct known_inode, link), each, ctx);
}

void kernel_cache_list_directories(const struct kernel_cache *cache, kernel_cache_each_fn *each,
                                   void *ctx)
{
    map_for_each (link, &cache->names) {
        const struct known_name *name = map_entry(link, struct known_name, link);
        if (name->inode->is_dir && !nodeid_is_local(name->inode->link.key))
            each(ctx, name->inode->link.key, (struct kernel_name){name->dir, name->text});
    }
}

void kernel_cache_forget_all_but(struct kernel_cache *cache, const struct map *kept,
                                 kernel_cache_each_fn *each, void *ctx)
{
    cache->root_permissions.revoked_index = 0; /* the next epoch has indexes of its own */
    map_for_each (link, &cache->inodes) {
        map_entry(link, struct known_inode, link)->permissions.revoked_index = 0;
        if (map_find(kept, link->key))
            continue;
        list_inode(map_entry(link, struct known_inode, link), each, ctx);
        kernel_cache_forget(cache, link->key, UINT64_MAX);
    }
}

void kernel_cache_init(struct kernel_cache *cache)
{
    map_init(&cache->inodes);
    map_init(&cache->names);
    list_init(&cache->by_use);
}

void kernel_cache_close(struct kernel_cache *cache)
{
    struct map_link *link;
    while ((link = map_any(&cache->inodes)))
        kernel_cache_forget(cache, link->key, UINT64_MAX);
    map_close(&cache->names);
    map_close(&cache->inodes);
}

/* ---- A restart in place ---- */

static struct handover_permissions save_permissions(const struct kernel_permissions *p)
{
    return (struct handover_permissions){.mode = p->mode,
                                         .uid = p->uid,
                                         .gid = p->gid,
                                         .older_modes = p->older_modes,
                                         .has_older_owner = p->has_older_owner,
                                         .is_unknown = p->is_unknown,
                                         .had_xattrs = p->had_xattrs,
                                         .is_answered = p->is_answered,
                                         .disturbed_us = p->disturbed_us,
                                         .revoked_index = p->revoked_index};
}

/* After a crash there is no mode, and the kernel may have any group. */
static struct kernel_permissions restore_permissions(const struct handover_permissions *p)
{
    return (struct kernel_permissions){.mode = (uint16_t)p->mode,
                                       .uid = (uint32_t)p->uid,
                                       .gid = (uint32_t)p->gid,
                                       .older_gid = UINT32_MAX,
                                       .has_older_group = p->has_older_owner || !p->mode,
                                       .older_modes = (uint16_t)p->older_modes,
                                       .has_older_owner = p->has_older_owner,
                                       .is_unknown = p->is_unknown,
                                       .had_xattrs = p->had_xattrs,
                                       .is_answered = p->is_answered,
                                       .disturbed_us = p->disturbed_us,
                                       .revoked_index = p->revoked_index};
}

static void save_inode(uint64_t nodeid, const struct known_inode *inode, struct handover *h)
{
    const struct handover_kernel_inode record = {
        .nodeid = nodeid,
        .lookups = inode->lookups,
        .is_dir = inode->is_dir,
        .changed_index = inode->entry ? inode->entry->changed_index : 0,
        .cached_volume = inode->volume.id,
        .mode = inode->access.mode,
        .uid = inode->access.uid,
        .gid = inode->access.gid,
        .has_xattrs = inode->access.has_xattrs,
        .permissions = save_permissions(&inode->permissions)};
    handover_add(h, HANDOVER_KERNEL_INODE, record);
}

void kernel_cache_save(const struct kernel_cache *cache, struct handover *h)
{
    save_inode(STORE_ROOT_INO,
               &(struct known_inode){.access = cache->root, .permissions = cache->root_permissions},
               h);
    map_for_each (link, &cache->inodes)
        save_inode(link->key, map_entry(link, struct known_inode, link), h);
    map_for_each (link, &cache->names) {
        const struct known_name *name = map_entry(link, struct known_name, link);
        const struct handover_kernel_name record = {.nodeid = name->inode->link.key,
                                                    .dir = name->dir};
        handover_add(h, HANDOVER_KERNEL_NAME, record);
        handover_add_data(h, name->text, strlen(name->text));
    }
}

void kernel_cache_restore(struct kernel_cache *cache, const struct handover *h, uint64_t expires_us)
{
    struct handover_kernel_inode record;
    struct handover_kernel_name name;
    handover_for_each (cursor, h, HANDOVER_KERNEL_INODE, record) {
        struct kernel_access *access = &cache->root;
        if (record.lookups) {
            kernel_cache_add(cache, record.nodeid, record.is_dir, (struct kernel_name){0});
            struct known_inode *inode = find(cache, record.nodeid);
            inode->lookups = record.lookups;
            inode->is_paged = true;
            record_inode(cache, inode);
            kernel_cache_record_index(cache, record.nodeid, record.changed_index, true);
            access = &inode->access;
        }
        const struct kernel_volume unconfirmed = {
            .id = (uint32_t)record.cached_volume, .version = UINT32_MAX, .is_cached = true};
        if (unconfirmed.id)
            kernel_cache_set_volume(cache, record.nodeid, unconfirmed);
        *access = (struct kernel_access){.mode = (uint32_t)record.mode,
                                         .uid = (uint32_t)record.uid,
                                         .gid = (uint32_t)record.gid,
                                         .has_xattrs = (uint32_t)record.has_xattrs};
        *kernel_cache_permissions(cache, record.nodeid) = restore_permissions(&record.permissions);
    }
    handover_for_each (cursor, h, HANDOVER_KERNEL_NAME, name)
        bind_name(cache, find(cache, name.nodeid), (struct kernel_name){name.dir, cursor.data})
            ->state.expires_us = expires_us;
}
