/* SPDX-License-Identifier: MIT */
#include "fuse/fence/previous_holders.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"
#include "fuse/fence/lock_record.h"
#include "fuse/fence/search_cache.h"

struct dead_lock {
    struct lock_record_entry entry;
    dev_t device;
    char record[LOCK_RECORD_PATH_BYTES];
};

struct previous_holders {
    struct dead_lock *locks;
    size_t count;
};

static void add_lock(void *ctx, const char *path, dev_t device,
                     const struct lock_record_entry *entry)
{
    struct dead_lock *lock = array_extend(ctx, sizeof(*lock));
    *lock = (struct dead_lock){.entry = *entry, .device = device};
    snprintf(lock->record, sizeof(lock->record), "%s", path);
}

static struct previous_holders *adopt(struct array locks)
{
    struct previous_holders *previous = memory_alloc(sizeof(*previous));
    previous->locks = (struct dead_lock *)(void *)locks.data;
    previous->count = locks.bytes / sizeof(struct dead_lock);
    return previous;
}

struct previous_holders *previous_holders_load(const char *mountpoint)
{
    struct array locks = {0};
    lock_record_read_earlier(mountpoint, add_lock, &locks);
    return locks.bytes ? adopt(locks) : NULL;
}

struct previous_holders *previous_holders_copy(const struct previous_holders *previous)
{
    struct array locks = {0};
    array_append(&locks, previous->locks, previous->count * sizeof(struct dead_lock));
    return adopt(locks);
}

void previous_holders_free(struct previous_holders *previous)
{
    if (previous)
        memory_free(previous->locks);
    memory_free(previous);
}

static bool is_of(const struct dead_lock *lock, uint64_t ino)
{
    return ino == lock->entry.nodeid || ino == lock->entry.ino;
}

bool previous_holders_had_locked(const struct previous_holders *previous, uint64_t ino)
{
    for (size_t i = 0; i < previous->count; i++)
        if (is_of(&previous->locks[i], ino))
            return true;
    return false;
}

size_t previous_holders_count(const struct previous_holders *previous)
{
    return previous->count;
}

uint64_t previous_holders_ino(const struct previous_holders *previous, size_t i)
{
    return previous->locks[i].entry.ino;
}

static bool is_file_of(const struct dead_lock *lock, struct file_id file)
{
    return is_of(lock, file.ino) && file.device == lock->device;
}

bool previous_holders_concern(const struct previous_holders *previous, struct file_id file)
{
    for (size_t i = 0; i < previous->count; i++)
        if (is_of(&previous->locks[i], file.ino) &&
            file_id_may_be_on(file, previous->locks[i].device))
            return true;
    return false;
}

/* ---- One process ---- */

struct holdings {
    struct descriptors descriptors;
    struct maps maps;
};

static bool is_concerned(const void *previous, struct file_id file)
{
    return previous_holders_concern(previous, file);
}

static struct holdings list_holdings(const struct previous_holders *previous, pid_t thread,
                                     bool with_mappings)
{
    const struct file_filter filter = {is_concerned, previous};
    return (struct holdings){descriptors_find(thread, DESCRIPTORS_ALL, filter),
                             with_mappings ? maps_find(thread, filter) : (struct maps){0}};
}

static void free_holdings(struct holdings *h)
{
    descriptors_free(&h->descriptors);
    maps_free(&h->maps);
}

/* The index of the first descriptor from `start` on that matches the lock, or -1. */
static int find_descriptor(const struct holdings *h, const struct dead_lock *lock, int start)
{
    for (int i = start; i < h->descriptors.count; i++) {
        const struct descriptor *d = &h->descriptors.items[i];
        struct file_id file = d->file;
        if (h->descriptors.executes) /* it shows no device, and a sweep must not miss it */
            file.device = lock->device;
        if (is_file_of(lock, file) && (uint32_t)(d->flags & O_ACCMODE) == lock->entry.access)
            return i;
    }
    return -1;
}

static bool has_mapping(const struct holdings *h, const struct dead_lock *lock)
{
    for (int i = 0; lock->entry.access != O_WRONLY && i < h->maps.count; i++)
        if (is_file_of(lock, h->maps.items[i].file))
            return true;
    return false;
}

static bool has_file(const struct holdings *h, const struct dead_lock *lock)
{
    return find_descriptor(h, lock, 0) >= 0 || has_mapping(h, lock);
}

static bool may_share(const struct holdings *a, const struct holdings *b,
                      const struct dead_lock *lock)
{
    for (int i = -1; (i = find_descriptor(a, lock, i + 1)) >= 0;)
        for (int k = -1; (k = find_descriptor(b, lock, k + 1)) >= 0;)
            if (descriptors_compare(&a->descriptors, i, &b->descriptors, k) != SAMENESS_DIFFERENT)
                return true;
    return false;
}

/* Without its record, the device number is another mount's by now. */
static bool held(const struct previous_holders *previous, const struct holdings *h,
                 const struct dead_lock *lock, bool with_mappings)
{
    if (!has_file(h, lock) || access(lock->record, F_OK) < 0)
        return false;
    if (process_id(h->descriptors.thread) == process_id(lock->entry.opener))
        return true;
    struct holdings opener = list_holdings(previous, lock->entry.opener, with_mappings);
    bool lost = !has_file(&opener, lock) || may_share(h, &opener, lock);
    free_holdings(&opener);
    return lost;
}

void previous_holders_examine(const struct previous_holders *previous, pid_t thread,
                              bool with_mappings, struct array *evidence)
{
    struct holdings h = list_holdings(previous, thread, with_mappings);
    for (size_t i = 0; i < previous->count; i++) {
        const struct dead_lock *lock = &previous->locks[i];
        if (!held(previous, &h, lock, with_mappings))
            continue;
        int at = find_descriptor(&h, lock, 0);
        *(struct evidence *)array_extend(evidence, sizeof(struct evidence)) = (struct evidence){
            lock->entry.ino, at < 0 ? EVIDENCE_MAPPING : h.descriptors.items[at].number};
    }
    free_holdings(&h);
}

/* ---- All processes ---- */

uint64_t previous_holders_file_of(const struct previous_holders *previous, pid_t process)
{
    struct array evidence = {0};
    previous_holders_examine(previous, process_live_thread(process), true, &evidence);
    const uint64_t ino = evidence.bytes ? ((const struct evidence *)(void *)evidence.data)->ino : 0;
    array_free(&evidence);
    return ino;
}

static bool is_survivor(void *previous, pid_t process)
{
    return previous_holders_file_of(previous, process) != 0;
}

/* Twice, because a survivor may fork and exit during a search. */
pid_t previous_holders_find(struct previous_holders *previous, pid_t likely)
{
    if (likely && is_survivor(previous, likely))
        return likely;
    pid_t found = process_find(is_survivor, previous);
    found = found ? found : process_find(is_survivor, previous);
    return found < 0 ? likely : found; /* that /proc cannot be listed proves nothing */
}
