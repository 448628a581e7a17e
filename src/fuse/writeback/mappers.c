/* SPDX-License-Identifier: MIT */
#include "fuse/writeback/mappers.h"

#include "base/array_items.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/fence/layer.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"
#include "fuse/rewrite/descriptor_match.h"
#include "fuse/rewrite/descriptor_search.h"

struct mapper_lock {
    struct map_link link; /* in mappers.locks */
    uint64_t ino;         /* of the locked file */
    uint64_t handle_id;   /* 0: it is on the mapped file */
    enum mapper_verdict verdict;
    bool has_lost_stores;     /* while it was undecided */
    struct mapper_lock *next; /* of its search */
};

/* A handle of the mapped file. */
struct opening {
    struct shared_handle handle;
    uint64_t opened_us;
};

/* For all locks with the same two processes. */
struct search {
    struct inquiry inquiry;
    struct map_link link;
    struct mappers *mappers;
    struct mapper_lock *locks;
    pid_t locker;
    struct shared_handle locked;
    struct array openings;
    bool is_same_user;
    bool may_map; /* the answer */
};

/* The kernel scrambles owners, so two keys are as unlikely to be equal as two random numbers. */
static uint64_t key_of(uint64_t ino, uint64_t owner)
{
    return ino ^ owner;
}

bool mappers_may_use(const struct handle *handle)
{
    return (handle->flags & O_ACCMODE) == O_RDWR && !fence_is_lost(&handle->fence) &&
           !handle->released;
}

/* ---- The inquiry ---- */

static bool has_descriptor(struct process_table *t, pid_t process,
                           const struct shared_handle *handle)
{
    return descriptor_match_find(t, handle, process, DESCRIPTORS_ALL) == ANSWER_YES;
}

/* Mappings are read last, since munmap(2) may block that until the inquiry is abandoned. */
static bool has_inherited_mapping(struct process_table *t, pid_t process, const struct opening *o)
{
    const pid_t opener = o->handle.opener;
    if ((process_table_lives(t, opener) &&
         process_table_descends(t, process, opener) != ANSWER_YES) ||
        !process_table_lives(t, process) || !process_table_is_younger(t, process, o->opened_us))
        return false;
    return descriptor_match_is_mapped(t, &o->handle, process) == ANSWER_YES;
}

static bool may_map(struct process_table *t, const struct search *s, pid_t holder,
                    const struct opening *o)
{
    if (process_table_descends(t, o->handle.opener, holder) == ANSWER_YES ||
        has_descriptor(t, holder, &o->handle))
        return true;
    if (holder == s->locked.opener && !process_table_lives(t, holder))
        return has_descriptor(t, o->handle.opener, &s->locked);
    return has_inherited_mapping(t, holder, o);
}

static bool is_wanted(const void *search, struct file_id file)
{
    const struct search *s = search;
    array_for_each (const struct opening, o, &s->openings)
        if (descriptor_match_is_file(&o->handle, file))
            return true;
    return descriptor_match_is_file(&s->locked, file);
}

static void ask(struct inquiry *inquiry)
{
    struct search *s = (struct search *)inquiry;
    struct process_table *t = process_table_new((struct file_filter){is_wanted, s});
    array_for_each (const struct opening, o, &s->openings)
        s->may_map = s->may_map || may_map(t, s, s->locker, o) ||
                     (s->locked.opener != s->locker && may_map(t, s, s->locked.opener, o));
    process_table_free(t);
}

static void destroy(struct inquiry *inquiry)
{
    array_free(&((struct search *)inquiry)->openings);
}

/* ---- Verdicts ---- */

/* The ledger has the count, so a crash also fences a holder whose UNLOCK waits. */
static void set_verdict(struct mappers *mappers, struct mapper_lock *lock, enum mapper_verdict to)
{
    struct handle *h = handle_find(mappers->inode->mount, lock->handle_id);
    if (h) {
        h->writeback.retained_files +=
            (to == MAPPER_CONFIRMED) - (lock->verdict == MAPPER_CONFIRMED);
        handle_record(h);
    }
    lock->verdict = to;
    if (to == MAPPER_STRANGER) {
        map_remove(&mappers->locks, &lock->link);
        memory_free(lock);
    }
}

static void lose(struct mappers *mappers, const struct mapper_lock *lock)
{
    struct handle *h = handle_find(mappers->inode->mount, lock->handle_id);
    if (!h || h->released)
        return;
    fence_lose(h);
    lock_owner_record(h);
    mappers->has_lost_locks = true;
}

static void on_answered(struct inquiry *inquiry, bool known)
{
    const struct search *s = (struct search *)inquiry;
    struct mount *m = s->mappers->inode->mount;
    const bool is_mapper = known ? s->may_map : s->is_same_user;
    for (struct mapper_lock *lock = s->locks, *next; lock; lock = next) {
        next = lock->next;
        if (is_mapper && lock->has_lost_stores)
            lose(s->mappers, lock);
        set_verdict(s->mappers, lock, is_mapper ? MAPPER_CONFIRMED : MAPPER_STRANGER);
    }
    if (--s->mappers->inquiries == 0)
        s->mappers->decided(s->mappers);
    fence_end_scan(m);
}

/* ---- Finding them ---- */

static bool has_opened(const struct inode *inode, pid_t process)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (mappers_may_use(h) && handle_opener(h) == process)
            return true;
    return false;
}

static struct search *start_search(struct mappers *mappers, const struct lock_owner *o,
                                   pid_t opener)
{
    const uid_t user = process_owner(process_has_exited(opener) ? o->holders.locker : opener);
    struct search *s = memory_alloc(sizeof(*s));
    *s = (struct search){.inquiry = {.ask = ask, .answered = on_answered, .destroy = destroy},
                         .mappers = mappers,
                         .locker = o->holders.locker,
                         .locked = descriptor_search_describe(o->handle)};
    s->locked.opener = opener;
    list_for_each_entry (const struct handle, h, &mappers->inode->handles, of_inode) {
        if (!mappers_may_use(h))
            continue;
        const struct opening opening = {descriptor_search_describe(h), h->opened_us};
        array_append(&s->openings, &opening, sizeof(opening));
        s->is_same_user = s->is_same_user || user == 0 || user == process_owner(handle_opener(h));
    }
    mappers->inquiries++;
    fence_begin_scan(o->handle->mount);
    inquiry_start(&s->inquiry, o->handle->mount->inbox, user);
    return s;
}

static void add_lock(struct mappers *mappers, const struct lock_owner *o, struct map *searches)
{
    const struct inode *mapped = mappers->inode, *locked = o->handle->inode;
    const uint64_t key = key_of(locked->link.key, o->owner);
    if (map_find(&mappers->locks, key))
        return;
    struct mapper_lock *lock = memory_alloc(sizeof(*lock));
    *lock = (struct mapper_lock){.ino = locked->link.key,
                                 .handle_id = locked == mapped ? 0 : o->handle->id.key,
                                 .verdict = MAPPER_UNDECIDED};
    map_insert(&mappers->locks, key, &lock->link);
    const pid_t thread = handle_opener(o->handle), process = process_id(thread);
    const pid_t opener = process ? process : thread;
    if (locked == mapped || has_opened(mapped, o->holders.locker) || has_opened(mapped, opener)) {
        set_verdict(mappers, lock, MAPPER_CONFIRMED);
        return;
    }
    const uint64_t pair = (uint64_t)opener << 32 | (uint32_t)o->holders.locker;
    struct search *s = map_entry(map_find(searches, pair), struct search, link);
    if (!s) {
        s = start_search(mappers, o, opener);
        map_insert(searches, pair, &s->link);
    }
    lock->next = s->locks;
    s->locks = lock;
}

void mappers_find(struct mappers *mappers)
{
    const struct inode *mapped = mappers->inode;
    const bool guards_itself =
        mapped->shared_memory && (lock_has_owners(&mapped->lock) || mappers->locks.count);
    struct map searches;
    map_init(&searches);
    map_for_each (link, &mapped->mount->files->inodes) {
        const struct inode *locked = map_entry(link, struct inode, link);
        if (locked != mapped && guards_itself)
            continue;
        for (const struct lock_owner *o = lock_first_owner(&locked->lock); o; o = o->next)
            if (lock_owner_holds(o) && !nodeid_is_own(o->handle->nodeid))
                add_lock(mappers, o, &searches);
    }
    map_for_each (link, &searches)
        map_remove(&searches, link);
    map_close(&searches);
}

enum mapper_verdict mappers_verdict(const struct mappers *mappers, const struct command *lock)
{
    const struct map_link *link = map_find(&mappers->locks, key_of(lock->ino, lock->owner));
    return link ? map_entry(link, struct mapper_lock, link)->verdict : MAPPER_STRANGER;
}

bool mappers_have_lock_on(const struct mappers *mappers, uint64_t ino)
{
    map_for_each (link, &mappers->locks)
        if (map_entry(link, struct mapper_lock, link)->ino == ino)
            return true;
    return false;
}

void mappers_fence(struct mappers *mappers)
{
    struct mount *m = mappers->inode->mount;
    map_for_each (link, &mappers->locks) {
        struct mapper_lock *lock = map_entry(link, struct mapper_lock, link);
        if (lock->verdict == MAPPER_CONFIRMED)
            lose(mappers, lock);
        else
            lock->has_lost_stores = m->fencing->fence.expects_loss = true;
    }
}

void mappers_clear(struct mappers *mappers)
{
    map_for_each (link, &mappers->locks) {
        struct mapper_lock *lock = map_entry(link, struct mapper_lock, link);
        if (lock->verdict == MAPPER_CONFIRMED)
            set_verdict(mappers, lock, MAPPER_STRANGER);
    }
}
