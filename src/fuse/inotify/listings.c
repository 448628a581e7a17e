/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/listings.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"

enum { MOST_NAMES = 16 }; /* of one inode: it may have thousands */

struct listed_dir {
    struct map_link link;
    bool wanted; /* by the update that runs */
    char *path;  /* where it was last; NULL: not known */
};

struct listed_name {
    struct map_link link;
    uint64_t dir;
    char text[];
};

struct untold {
    struct map_link link;
    enum foreign_kind kind;
};

static struct listed_dir *find_dir(const struct listings *l, uint64_t dir)
{
    return map_entry(map_find(&l->dirs, dir), struct listed_dir, link);
}

bool listings_has_dir(const struct listings *l, uint64_t dir)
{
    return find_dir(l, dir);
}

/* ---- What is untold ---- */

/* MADE has the events of WRITTEN in it, and either makes a watcher look at the file. */
static void mark(struct listings *l, uint64_t ino, enum foreign_kind kind)
{
    if (!map_find(&l->names, ino))
        return;
    struct untold *untold = map_entry(map_find(&l->untold, ino), struct untold, link);
    if (!untold) {
        untold = memory_alloc(sizeof(*untold));
        untold->kind = kind;
        map_insert(&l->untold, ino, &untold->link);
    } else if (kind == FOREIGN_MADE || untold->kind == FOREIGN_TOUCHED) {
        untold->kind = kind;
    }
}

static void unmark(struct listings *l, uint64_t ino)
{
    struct untold *untold = map_entry(map_find(&l->untold, ino), struct untold, link);
    if (untold)
        map_remove(&l->untold, &untold->link);
    memory_free(untold);
}

void listings_mark_untold(struct listings *l, const struct foreign *change)
{
    if (change->kind == FOREIGN_REMOVED || foreign_moves(change))
        mark(l, change->at.dir, FOREIGN_TOUCHED);
    if (change->kind == FOREIGN_SWAPPED)
        mark(l, change->replaced, FOREIGN_MADE);
    if (change->kind != FOREIGN_REMOVED)
        mark(l, change->ino, foreign_moves(change) ? FOREIGN_MADE : change->kind);
}

bool listings_take_untold(struct listings *l, struct foreign *change)
{
    const struct untold *untold = map_entry(map_any(&l->untold), struct untold, link);
    if (!untold)
        return false;
    *change = (struct foreign){.kind = untold->kind, .ino = untold->link.key};
    unmark(l, change->ino);
    return true;
}

/* ---- Names ---- */

static struct listed_name *name_of(struct map_link *link)
{
    return map_entry(link, struct listed_name, link);
}

static bool is_at(const struct listed_name *name, const struct foreign_place *place)
{
    return name->dir == place->dir && strcmp(name->text, place->name) == 0;
}

static void add_name(struct listings *l, uint64_t ino, const struct foreign_place *place)
{
    unsigned count = 0;
    if (!find_dir(l, place->dir))
        return;
    for (struct map_link *link = map_find(&l->names, ino); link; link = map_next(link))
        if (is_at(name_of(link), place) || ++count == MOST_NAMES)
            return;
    size_t bytes = strlen(place->name) + 1;
    struct listed_name *name = memory_alloc(sizeof(*name) + bytes);
    name->dir = place->dir;
    memcpy(name->text, place->name, bytes);
    map_insert(&l->names, ino, &name->link);
}

static void free_name(struct listings *l, struct listed_name *name)
{
    map_remove(&l->names, &name->link);
    memory_free(name);
}

static void remove_name(struct listings *l, uint64_t ino, const struct foreign_place *place)
{
    struct map_link *link = map_find(&l->names, ino);
    while (link && !is_at(name_of(link), place))
        link = map_next(link);
    if (link)
        free_name(l, name_of(link));
    if (!map_find(&l->names, ino))
        unmark(l, ino);
}

void listings_follow(struct listings *l, const struct foreign *change)
{
    if (change->kind == FOREIGN_MADE)
        add_name(l, change->ino, &change->at);
    if (change->kind == FOREIGN_SWAPPED)
        add_name(l, change->replaced, &change->at);
    if (foreign_moves(change)) {
        add_name(l, change->ino, &change->to);
        remove_name(l, change->replaced, &change->to);
    }
    if (change->kind == FOREIGN_REMOVED || foreign_moves(change))
        remove_name(l, change->ino, &change->at);
}

/* By its name in its parent a directory's own watches are told, too: then "." does not count. */
bool listings_name(const struct listings *l, uint64_t ino, unsigned nth,
                   struct foreign_place *place)
{
    struct map_link *first = map_find(&l->names, ino);
    for (struct map_link *link = first; link; link = map_next(link)) {
        const struct listed_name *name = name_of(link);
        if ((name->dir == ino && map_next(first)) || nth-- > 0)
            continue;
        place->dir = name->dir;
        snprintf(place->name, sizeof(place->name), "%s", name->text);
        return true;
    }
    return false;
}

/* ---- Directories ---- */

struct listing {
    struct listings *listings;
    uint64_t dir;
    uint64_t lost_after;
};

static bool add_entry(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                      const struct store_attr *attr)
{
    const struct listing *listing = ctx;
    struct foreign_place place = {.dir = listing->dir};
    (void)cookie;
    memcpy(place.name, name, name_bytes);
    add_name(listing->listings, attr->ino, &place);
    if (attr->version > listing->lost_after)
        mark(listing->listings, attr->ino, FOREIGN_WRITTEN);
    return true;
}

/* One that cannot be read stays unwanted, so the next update tries again. */
static void want_dir(struct listings *l, uint64_t ino, uint64_t lost_after)
{
    struct listed_dir *dir = find_dir(l, ino);
    if (dir) {
        dir->wanted = true;
        return;
    }
    dir = memory_zalloc(sizeof(*dir));
    map_insert(&l->dirs, ino, &dir->link);
    add_name(l, ino, &(struct foreign_place){.dir = ino, .name = "."});
    if (lost_after != LISTINGS_NONE_LOST)
        mark(l, ino, FOREIGN_TOUCHED);
    struct listing listing = {l, ino, lost_after};
    dir->wanted = store_readdir(l->store, ino, 0, add_entry, &listing) == 0;
}

static void forget_unwanted(struct listings *l)
{
    size_t before = l->dirs.count;
    map_for_each (link, &l->dirs) {
        struct listed_dir *dir = map_entry(link, struct listed_dir, link);
        if (dir->wanted) {
            dir->wanted = false;
            continue;
        }
        map_remove(&l->dirs, link);
        memory_free(dir->path);
        memory_free(dir);
    }
    if (l->dirs.count == before)
        return;
    map_for_each (link, &l->names)
        if (!find_dir(l, name_of(link)->dir))
            free_name(l, name_of(link));
}

/* Directories first: to find that of a file which is in none of them may take long. */
void listings_update(struct listings *l, const struct watches *watches, uint64_t lost_after)
{
    struct store_attr attr;
    struct foreign_place place;
    map_for_each (link, &watches->inodes)
        if (find_dir(l, link->key) ||
            (store_getattr(l->store, link->key, &attr) == 0 && S_ISDIR(attr.mode)))
            want_dir(l, link->key, lost_after);
    map_for_each (link, &watches->inodes) {
        if (find_dir(l, link->key))
            continue;
        if (listings_name(l, link->key, 0, &place) ||
            (store_getattr(l->store, link->key, &attr) == 0 && attr.nlink > 0 &&
             store_find_dir(l->store, link->key, &place.dir) == 0))
            want_dir(l, place.dir, lost_after);
    }
    forget_unwanted(l);
}

void listings_forget(struct listings *l)
{
    forget_unwanted(l); /* between updates none is wanted */
}

/* ---- Paths ---- */

struct search {
    uint64_t ino;
    char name[NAME_MAX + 1];
};

static bool is_not(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                   const struct store_attr *attr)
{
    struct search *search = ctx;
    (void)cookie;
    if (attr->ino != search->ino)
        return true;
    memcpy(search->name, name, name_bytes);
    search->name[name_bytes] = '\0';
    return false;
}

/* From the end on: "a/b/." */
static int find_path(struct store *store, uint64_t dir, char path[PATH_MAX])
{
    size_t at = PATH_MAX - 2;
    memcpy(path + at, ".", 2);
    while (dir != STORE_ROOT_INO) {
        struct search search = {.ino = dir};
        int status = store_parent(store, dir, &dir);
        if (status == 0)
            status = store_readdir(store, dir, 0, is_not, &search);
        size_t bytes = strlen(search.name);
        if (status < 0 || bytes == 0)
            return status < 0 ? status : -ENOENT;
        if (at < bytes + 1)
            return -ENAMETOOLONG;
        at -= bytes + 1;
        memcpy(path + at, search.name, bytes);
        path[at + bytes] = '/';
    }
    memmove(path, path + at, PATH_MAX - at);
    return 0;
}

/* Any directory on a path may have moved, and another have taken its name. */
static bool leads_to(struct store *store, const char *path, uint64_t dir)
{
    struct store_attr attr = {.ino = STORE_ROOT_INO};
    for (const char *end; (end = strchr(path, '/')); path = end + 1)
        if (store_lookup(store, attr.ino, path, (size_t)(end - path), &attr) < 0)
            return false;
    return attr.ino == dir;
}

int listings_path(struct listings *l, uint64_t dir, char path[PATH_MAX])
{
    struct listed_dir *listed = find_dir(l, dir);
    if (listed && listed->path && leads_to(l->store, listed->path, dir)) {
        snprintf(path, PATH_MAX, "%s", listed->path);
        return 0;
    }
    int status = find_path(l->store, dir, path);
    if (status == 0 && listed) {
        memory_free(listed->path);
        listed->path = memory_strdup(path);
    }
    return status;
}

/* ---- Beginning and end ---- */

void listings_init(struct listings *l, struct store *store)
{
    l->store = store;
    map_init(&l->dirs);
    map_init(&l->names);
    map_init(&l->untold);
}

void listings_free(struct listings *l)
{
    listings_forget(l);
    map_for_each (link, &l->untold)
        unmark(l, link->key);
    map_close(&l->untold);
    map_close(&l->names);
    map_close(&l->dirs);
}
