/* SPDX-License-Identifier: MIT */
#include "fuse/lock/survivors.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "fuse/caller/caller.h"
#include "fuse/caller/process.h"
#include "fuse/lock/lock_record.h"

struct dead_lock {
    struct lock_record_entry entry;
    dev_t device;
    char record[LOCK_RECORD_PATH_BYTES];
};

struct survivors {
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

struct survivors *survivors_load(const char *mountpoint)
{
    struct array locks = {0};
    lock_record_read_earlier(mountpoint, add_lock, &locks);
    if (locks.bytes == 0)
        return NULL;
    struct survivors *survivors = memory_alloc(sizeof(*survivors));
    survivors->locks = (struct dead_lock *)(void *)locks.data;
    survivors->count = locks.bytes / sizeof(struct dead_lock);
    return survivors;
}

void survivors_free(struct survivors *survivors)
{
    if (survivors)
        memory_free(survivors->locks);
    memory_free(survivors);
}

static bool is_of(const struct dead_lock *lock, uint64_t ino)
{
    return ino == lock->entry.nodeid || ino == lock->entry.ino;
}

bool survivors_had_locked(const struct survivors *survivors, uint64_t ino)
{
    for (size_t i = 0; i < survivors->count; i++)
        if (is_of(&survivors->locks[i], ino))
            return true;
    return false;
}

/* ---- One process ---- */

struct holdings {
    pid_t thread;
    struct open_descriptor *descriptors;
    int descriptor_count;
    struct file_mapping *mappings;
    int mapping_count;
};

static struct holdings list_holdings(pid_t thread)
{
    struct holdings h = {.thread = thread};
    h.descriptor_count = caller_list_descriptors(thread, &h.descriptors);
    h.mapping_count = caller_list_mappings(thread, &h.mappings);
    return h;
}

static void free_holdings(struct holdings *h)
{
    memory_free(h->descriptors);
    memory_free(h->mappings);
}

/* The index of the first descriptor from `start` on that matches the lock, or -1. */
static int find_descriptor(const struct holdings *h, const struct dead_lock *lock, int start)
{
    for (int i = start; i < h->descriptor_count; i++) {
        const struct open_descriptor *d = &h->descriptors[i];
        if (is_of(lock, d->ino) &&
            (uint32_t)(d->flags & (O_PATH | O_ACCMODE)) == lock->entry.access &&
            caller_device_of(h->thread, d->number) == lock->device)
            return i;
    }
    return -1;
}

static bool has_mapping(const struct holdings *h, const struct dead_lock *lock)
{
    for (int i = 0; lock->entry.access != O_WRONLY && i < h->mapping_count; i++)
        if (is_of(lock, h->mappings[i].ino) && h->mappings[i].device == lock->device)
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
            if (caller_compare_descriptors(a->thread, a->descriptors[i].number, b->thread,
                                           b->descriptors[k].number) <= 0)
                return true;
    return false;
}

/* Without its record, the device number is another mount's by now. */
static bool held(const struct holdings *h, const struct dead_lock *lock)
{
    if (!has_file(h, lock) || access(lock->record, F_OK) < 0)
        return false;
    if (process_status(h->thread, "Tgid:", 10) == process_status(lock->entry.opener, "Tgid:", 10))
        return true;
    struct holdings opener = list_holdings(lock->entry.opener);
    bool lost = !has_file(&opener, lock) || may_share(h, &opener, lock);
    free_holdings(&opener);
    return lost;
}

bool survivors_include(const struct survivors *survivors, pid_t thread,
                       bool (*is_excused)(const void *ctx, uint64_t ino), const void *ctx)
{
    bool found = false;
    struct holdings h = list_holdings(thread);
    for (size_t i = 0; !found && i < survivors->count; i++) {
        const struct dead_lock *lock = &survivors->locks[i];
        found = held(&h, lock) && !(is_excused && is_excused(ctx, lock->entry.ino));
    }
    free_holdings(&h);
    return found;
}

/* ---- All processes ---- */

/* `likely` also if /proc cannot be listed: that proves nothing. */
static pid_t search(const struct survivors *survivors, pid_t likely)
{
    pid_t found = 0;
    DIR *proc = opendir("/proc");
    if (!proc)
        return likely;
    for (const struct dirent *entry; !found && (entry = readdir(proc));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && survivors_include(survivors, pid, NULL, NULL))
            found = pid;
    }
    closedir(proc);
    return found;
}

/* Twice, because a survivor may fork and exit during a search. */
pid_t survivors_find(const struct survivors *survivors, pid_t likely)
{
    if (likely && survivors_include(survivors, likely, NULL, NULL))
        return likely;
    pid_t found = search(survivors, likely);
    return found ? found : search(survivors, likely);
}
